storages_sources += files('kept_messages.c', 'kept_replies.c', 'ledgers.c')

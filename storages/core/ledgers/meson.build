storages_sources += files('kept_replies.c', 'ledgers.c')

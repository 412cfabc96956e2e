executable('stored_digest', 'digest.c', dependencies: [replica, founding, cluster_fixtures, fast_link],
  override_options: quickly)

module push_pop

go 1.26.0

require github.com/redis/go-redis/v9 v9.24.1

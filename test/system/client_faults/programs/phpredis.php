<?php
// phpredis, with the settings of the manual. The application asks the Sentinels after each error.
function connect(string $password): Redis
{
    foreach (explode(' ', getenv('HOSTS')) as $host) {
        try {
            $sentinel = new RedisSentinel($host, 6379, 1.0, null, 0, 2.0, $password);
            if ($master = $sentinel->getMasterAddrByName('mymaster')) {
                $redis = new Redis();
                $redis->connect($master[0], (int) $master[1], 1.0, null, 0, 2.0);
                $redis->auth($password);
                return $redis;
            }
        } catch (RedisException $error) {
            echo "error {$error->getMessage()}\n";
        }
    }
    throw new RedisException('no master');
}

for ($redis = null;; usleep(300000)) {
    $now = (int) (microtime(true) * 1000);
    try {
        $redis ??= connect(getenv('PASSWORD'));
        if ($redis->set(getenv('NAME'), $now) === true) {
            echo "done $now\n";
        }
    } catch (RedisException $error) {
        echo "failed {$error->getMessage()}\n";
        $redis = null;
    }
}

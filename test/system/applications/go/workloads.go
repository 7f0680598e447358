// Repeats the steps of go-redis and rueidis, and prints their outcomes. ../workloads.ts describes
// the arguments and the output.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	"github.com/redis/rueidis"
)

const (
	// An element or an invalidation that takes longer counts as missed.
	patience = 20 * time.Second
	pause    = 300 * time.Millisecond
)

var ctx = context.Background()

type way struct {
	name, first, second string
	// 0 leaves each library its default.
	timeout time.Duration
}

func main() {
	for _, argument := range os.Args[1:] {
		words := strings.Fields(argument)
		w := way{words[0], words[1], words[2], must(time.ParseDuration(words[3] + "ms"))}
		w.startGoRedis()
		w.startRueidis()
	}
	select {}
}

func (w way) startGoRedis() {
	connect := func(url string) *redis.Client {
		options := must(redis.ParseURL(url))
		options.ReadTimeout, options.DialTimeout = w.timeout, w.timeout
		if w.timeout > 0 {
			options.MaintNotificationsConfig = &maintnotifications.Config{
				Mode: maintnotifications.ModeDisabled,
			}
		}
		return redis.NewClient(options)
	}
	first, second := connect(w.first), connect(w.second)
	w.count("go-redis-counter", func(key string) (int64, error) {
		return first.Incr(ctx, key).Result()
	})
	w.count("go-redis-transaction", func(key string) (int64, error) {
		transaction := first.TxPipeline()
		count := transaction.Incr(ctx, key)
		_, err := transaction.Exec(ctx)
		return count.Val(), err
	})
	w.repeat("go-redis-queue", func(key string) (string, error) {
		popped := make(chan error)
		go func() { popped <- first.BLPop(ctx, patience, key).Err() }()
		time.Sleep(pause)
		length, pushErr := second.RPush(ctx, key, "job").Result()
		if err := <-popped; err != nil {
			return "", err
		}
		if length > 1 {
			return "repeated an earlier job is left", second.Del(ctx, key).Err()
		}
		return "ok", pushErr
	})
}

func (w way) startRueidis() {
	connect := func(url string) rueidis.Client {
		options := rueidis.MustParseURL(url)
		options.ConnWriteTimeout, options.Dialer.Timeout = w.timeout, w.timeout
		return must(rueidis.NewClient(options))
	}
	first, second := connect(w.first), connect(w.second)
	w.count("rueidis-counter", func(key string) (int64, error) {
		return first.Do(ctx, first.B().Incr().Key(key).Build()).AsInt64()
	})
	w.repeat("rueidis-cache", func(key string) (string, error) {
		written, err := second.Do(ctx, second.B().Incr().Key(key).Build()).AsInt64()
		if err != nil {
			return "", err
		}
		for start := time.Now(); time.Since(start) < patience; time.Sleep(20 * time.Millisecond) {
			reply := first.DoCache(ctx, first.B().Get().Key(key).Cache(), time.Hour)
			if read, err := reply.AsInt64(); err != nil || (read >= written && reply.IsCacheHit()) {
				return "ok", err
			}
		}
		return "missed the new value from the cache", nil
	})
}

// count repeats an increment, and checks each reply.
func (w way) count(name string, increment func(key string) (int64, error)) {
	var last int64
	w.repeat(name, func(key string) (string, error) {
		after, err := increment(key)
		if err != nil {
			return "", err
		}
		outcome := "ok"
		if after <= last {
			outcome = fmt.Sprintf("wrong %d, then %d", last, after)
		} else if after > last+1 {
			outcome = fmt.Sprintf("repeated %d, then %d", last, after)
		}
		last = after
		return outcome, nil
	})
}

// repeat gives the step a key of its own. An error replaces the step's outcome.
func (w way) repeat(name string, step func(key string) (string, error)) {
	go func() {
		for ; ; time.Sleep(pause) {
			outcome, err := step(w.name + ":" + name)
			if err != nil {
				outcome = "error " + err.Error()
			}
			fmt.Println("step", w.name, name, outcome)
		}
	}()
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

package kafka

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"time"
)

const (
	// complaintEvery is the time between two log lines for one client and reason.
	complaintEvery = time.Minute
	// maxComplaints bounds the memory of complaints. Further ones are counted together.
	maxComplaints = 1000
)

// complaints limits log lines that clients cause. A faulty client often repeats itself ten times a
// second. So each client and reason gets one line a minute, with the number left out. Any number of
// goroutines may call its methods.
type complaints struct {
	log *slog.Logger

	mu    sync.Mutex // guards what follows; held for in-memory work only
	made  map[complaint]*repeated
	sweep time.Time // when to look for entries that are over
}

// complaint is what is told once.
type complaint struct {
	client string // host; "" for all of them
	reason string
}

// repeated counts the repeats of a complaint since its last line.
type repeated struct {
	level   slog.Level
	since   time.Time
	leftOut int
}

func newComplaints(log *slog.Logger) *complaints {
	return &complaints{log: log, made: map[complaint]*repeated{}}
}

// complain logs a line, or counts it. reason must be the same for each repeat; details may differ.
func (c *complaints) complain(level slog.Level, client net.Addr, reason string, details ...any) {
	what := complaint{reason: reason}
	if client != nil {
		what.client = hostOf(client)
		details = append([]any{"client", client.String()}, details...)
	}
	now := time.Now()
	c.mu.Lock()
	over := c.expired(now, what)
	r := c.made[what]
	if r == nil && len(c.made) >= maxComplaints {
		what = complaint{reason: "other complaints"}
		r = c.made[what]
	}
	told := r == nil || now.Sub(r.since) >= complaintEvery
	if told {
		if r != nil && r.leftOut > 0 {
			details = append(details, "left out", r.leftOut)
		}
		c.made[what] = &repeated{level: level, since: now}
	} else {
		r.leftOut++
	}
	c.mu.Unlock()
	c.summarize(over)
	if told {
		c.log.Log(context.Background(), level, reason, details...)
	}
}

// expired removes, once a minute, complaints that were not repeated for a minute, except the
// present one. The caller holds the lock.
func (c *complaints) expired(now time.Time, but complaint) map[complaint]*repeated {
	if now.Before(c.sweep) {
		return nil
	}
	c.sweep = now.Add(complaintEvery)
	over := map[complaint]*repeated{}
	for what, r := range c.made {
		if what != but && now.Sub(r.since) >= complaintEvery {
			over[what] = r
			delete(c.made, what)
		}
	}
	return over
}

// close logs what was left out and not told yet.
func (c *complaints) close() {
	c.mu.Lock()
	over := c.made
	c.made = map[complaint]*repeated{}
	c.mu.Unlock()
	c.summarize(over)
}

func (c *complaints) summarize(over map[complaint]*repeated) {
	for what, r := range over {
		if r.leftOut > 0 {
			c.log.Log(context.Background(), r.level, what.reason, "client", what.client, "left out", r.leftOut)
		}
	}
}

// hostOf returns the address without the port, which differs for each connection.
func hostOf(addr net.Addr) string {
	host, _, err := net.SplitHostPort(addr.String())
	if err != nil {
		return addr.String()
	}
	return host
}

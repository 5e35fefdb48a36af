// Package bench measures the reference broker under a simple load, and compares it with a baseline
// (the floor): a server that does the minimum work of any replicated log. Both run as separate
// processes, in real time, on loopback and real files. This process is the client. The package does
// not check for message loss.
package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// System is a replicated log under test. Its nodes are processes.
type System interface {
	// Connect opens a connection to the leader. Each request will have this many records of this
	// size, in bytes.
	Connect(ctx context.Context, records, size int) (Conn, error)
	// Close ends the processes.
	Close() error
}

// Conn is a connection that has one request at a time.
type Conn interface {
	// Send sends the request and waits until it is acknowledged. Any other answer is an error.
	Send() error
	Close() error
}

// Load describes the load on a system.
type Load struct {
	InFlight int           // number of connections, each with one request at a time
	Time     time.Duration // of the whole measurement of each system; see Measure
	Size     int           // bytes of a record
	Records  int           // per request
}

// Measured is the result of a measurement.
type Measured struct {
	PerSecond float64       // acknowledged records; the median of the turns
	P50, P99  time.Duration // of a request
}

// turns is how often each system is measured.
const turns = 5

// Measure puts the same load on each system. The systems take turns, so that other work of the
// machine affects all of them. A fifth of each turn is a warm-up, which does not count.
func Measure(ctx context.Context, l Load, systems ...System) (all []Measured, err error) {
	loads := make([]load, len(systems))
	for i, s := range systems {
		for range l.InFlight {
			c, err := s.Connect(ctx, l.Records, l.Size)
			if err != nil {
				return nil, fmt.Errorf("connect: %w", err)
			}
			defer c.Close() // nothing is under way then
			loads[i].conns = append(loads[i].conns, c)
		}
	}
	for range turns {
		for i := range loads {
			if err := loads[i].turn(ctx, l.Time/turns); err != nil {
				return nil, err
			}
		}
	}
	for _, d := range loads {
		slices.Sort(d.took)
		slices.Sort(d.rates)
		rate := d.rates[len(d.rates)/2]
		if rate == 0 {
			return nil, errors.New("too few requests were acknowledged; use a longer --time")
		}
		all = append(all, Measured{PerSecond: rate * float64(l.Records), P50: d.took[len(d.took)/2], P99: d.took[len(d.took)*99/100]})
	}
	return all, nil
}

// load is the connections to one system, and what they saw.
type load struct {
	conns []Conn
	rates []float64       // requests a second, of each turn
	took  []time.Duration // by each request
}

// turn sends on every connection, one request after the other.
func (d *load) turn(ctx context.Context, length time.Duration) error {
	var (
		wg    sync.WaitGroup
		took  = make([][]time.Duration, len(d.conns))
		errs  = make([]error, len(d.conns))
		start = time.Now().Add(length / 5)
		end   = start.Add(length)
	)
	for i, c := range d.conns {
		wg.Go(func() {
			for {
				begin := time.Now()
				if begin.After(end) || ctx.Err() != nil {
					return
				}
				if errs[i] = c.Send(); errs[i] != nil {
					return
				}
				if done := time.Now(); done.After(start) && done.Before(end) {
					took[i] = append(took[i], done.Sub(begin))
				}
			}
		})
	}
	wg.Wait()
	if err := cmp.Or(errs...); err != nil {
		return err // the others say the same
	}
	before := len(d.took)
	d.took = append(d.took, slices.Concat(took...)...)
	d.rates = append(d.rates, float64(len(d.took)-before)/length.Seconds())
	return ctx.Err()
}

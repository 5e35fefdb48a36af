// Package line is the Go side of how a test talks with a client program. The test writes a line for
// each operation, words with a space between, and the program answers with lines of JSON:
//
//	version
//	create TOPIC PARTITIONS REPLICAS RETENTION
//	describe TOPIC                    says "PARTITIONS RETENTION"
//	alter TOPIC RETENTION
//	grow TOPIC PARTITIONS
//	delete TOPIC
//	produce TOPIC CODEC               opens a producer; says "repeats" if it is not idempotent
//	send VALUE                        has no answer of its own: "acked" or "failed" comes later
//	flush                             done when every message was acked or failed
//	read NAME TOPIC...                done when it has begun; "read" comes for each message
//	member NAME GROUP TOPIC PROTOCOL  reads like "read", and commits; "classic" or "consumer" (KIP-848)
//	leave NAME                        done when that member has left its group
//	begin NAME ID                     begins a transaction; a new NAME starts a producer with that transactional ID
//	consume ID TOPIC                  like "begin ID ID", and adds offset 1 of the topic for the group ID
//	write NAME TOPIC VALUE            sends in the transaction; done when it is acknowledged
//	end NAME commit|abort
//	transact TOPIC                    commits the message "0" in a transaction; for clients that cannot "begin"
//	committed NAME TOPIC              like "read", with read_committed
//
// An operation is answered with "done", and with "error" or "cannot" if it did not work. "cannot"
// means that the client itself lacks it, whatever the broker does. Only the topics of groups have
// more than one partition. Members have the settings Session and Often. The program ends with its
// input.
package line

import (
	"bufio"
	"encoding/json"
	"errors"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"time"
)

// Answer is one line that a program writes.
type Answer struct {
	Done   string `json:"done,omitempty"`   // the operation
	Says   string `json:"says,omitempty"`   // its result
	Error  string `json:"error,omitempty"`  // why it, or a message, failed
	Cannot string `json:"cannot,omitempty"` // what the client lacks
	Acked  string `json:"acked,omitempty"`  // the value of a message
	Failed string `json:"failed,omitempty"` // the same
	Read   string `json:"read,omitempty"`   // the name of the reader
	Value  string `json:"value,omitempty"`  // what was read, and where
	At     int64  `json:"at,omitempty"`     // its offset
	Topic  string `json:"topic,omitempty"`
}

// CannotError says what a client itself cannot do.
type CannotError string

func (e CannotError) Error() string { return string(e) }

// Op does an operation with its arguments, and returns what it says.
type Op func(args []string) (string, error)

// Retention is the setting of topics that the operations give and ask for.
const Retention = "retention.ms"

// Session is the session timeout of a classic member. Often is the time between its heartbeats, and
// between the commits of any member.
const (
	Session = 10 * time.Second
	Often   = 500 * time.Millisecond
)

// OnlyClassic is the answer to the protocol "consumer" of a client that lacks it.
const OnlyClassic = CannotError("has only the classic protocol")

// Version returns the operation that says with which version of a module the program was built.
func Version(module string) Op {
	return func([]string) (string, error) {
		info, _ := debug.ReadBuildInfo()
		for _, m := range info.Deps {
			if m.Path == module {
				return m.Version, nil
			}
		}
		return "unknown", nil
	}
}

// Program answers the lines of a test. Its methods may be called at any time, by several
// goroutines.
type Program struct {
	mu   sync.Mutex // guards out
	out  *json.Encoder
	sent sync.WaitGroup // messages that were neither acked nor failed

	// Leave has what ends each member, by name. Only operations may use it.
	Leave map[string]func() error
}

// New returns a program that writes to standard output.
func New() *Program {
	return &Program{out: json.NewEncoder(os.Stdout), Leave: map[string]func() error{}}
}

// Say writes a line.
func (p *Program) Say(a Answer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.out.Encode(a); err != nil {
		os.Exit(1) // the test has ended
	}
}

// Told says what became of a message.
func (p *Program) Told(value string, err error) {
	if err != nil {
		p.Say(Answer{Failed: value, Error: err.Error()})
	} else {
		p.Say(Answer{Acked: value})
	}
	p.sent.Done()
}

// Serve does the operations until standard input ends. Sent is called for each message, and has
// Told called once for it.
func (p *Program) Serve(ops map[string]Op, send func(value string)) {
	in := bufio.NewScanner(os.Stdin)
	for in.Scan() {
		words := strings.Fields(in.Text())
		op, args := words[0], words[1:]
		switch op {
		case "send":
			p.sent.Add(1)
			send(args[0])
		case "flush":
			p.sent.Wait()
			p.Say(Answer{Done: op})
		case "leave":
			p.Say(done(op, "", p.Leave[args[0]]()))
		default:
			do, ok := ops[op]
			if !ok {
				do = func([]string) (string, error) { return "", CannotError("has no such operation: " + op) }
			}
			says, err := do(args)
			p.Say(done(op, says, err))
		}
	}
}

func done(op, says string, err error) Answer {
	a := Answer{Done: op, Says: says}
	if cannot := CannotError(""); errors.As(err, &cannot) {
		a.Cannot = string(cannot)
	} else if err != nil {
		a.Error = err.Error()
	}
	return a
}

package e2e

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/ci/e2e/clients/line"
)

// program is a client as a program of its own. The package line has its operations.
type program struct {
	name string // as in the table
	args []string
	env  []string
}

// message is one of a log, or as a client read it.
type message struct {
	offset int64
	value  string
}

// client is a program that runs.
type client struct {
	program
	t       *testing.T
	brokers string
	process *exec.Cmd
	in      io.WriteCloser
	done    chan line.Answer
	errors  *bytes.Buffer // its standard error; read it when the process has ended
	repeats bool          // it is not idempotent

	mu     sync.Mutex           // guards the rest
	acked  map[string]bool      // by value
	failed []string             // why messages were not written
	read   map[string][]message // by the name of the reader and the topic
}

func (p program) start(t *testing.T, brokers []string) *client {
	t.Helper()
	c := &client{program: p, t: t, brokers: strings.Join(brokers, ","), acked: map[string]bool{}, read: map[string][]message{}}
	c.run()
	t.Cleanup(c.end)
	return c
}

func (c *client) run() {
	c.t.Helper()
	c.process = exec.Command(c.args[0], append(c.args[1:len(c.args):len(c.args)], c.brokers)...)
	c.process.Env = append(c.process.Environ(), c.env...)
	// kcat's program has children. And where Linux shares the processors between sessions, a JVM
	// that starts must not take all time from the nodes.
	c.process.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	c.errors = new(bytes.Buffer)
	c.process.Stderr = c.errors
	var err error
	c.in, err = c.process.StdinPipe()
	require.NoError(c.t, err)
	out, err := c.process.StdoutPipe()
	require.NoError(c.t, err)
	require.NoError(c.t, c.process.Start(), c.name)
	c.done = make(chan line.Answer, 1)
	go c.listen(out, c.done)
}

// kill ends the program and its children.
func (c *client) kill() {
	_ = syscall.Kill(-c.process.Process.Pid, syscall.SIGKILL)
	_ = c.process.Wait()
}

// end is for the end of the test.
func (c *client) end() {
	c.kill()
	if c.t.Failed() {
		said := c.errors.Bytes()
		c.t.Logf("%s:\n%s", c.name, said[max(0, len(said)-4000):])
	}
}

func (c *client) listen(out io.Reader, done chan line.Answer) {
	defer close(done)
	lines := bufio.NewScanner(out)
	lines.Buffer(nil, 16<<20) // what a tool prints is one line
	for lines.Scan() {
		var a line.Answer
		if json.Unmarshal(lines.Bytes(), &a) != nil {
			continue // a library that prints
		}
		if a.Done != "" {
			done <- a
			continue
		}
		c.mu.Lock()
		switch {
		case a.Acked != "":
			c.acked[a.Acked] = true
		case a.Failed != "":
			c.failed = append(c.failed, a.Error)
		case a.Read != "":
			c.read[a.Read+a.Topic] = append(c.read[a.Read+a.Topic], message{a.At, a.Value})
		}
		c.mu.Unlock()
	}
}

// do has the program do an operation, and says how that went.
func (c *client) do(limit time.Duration, words ...string) (says string, how cell) {
	_, _ = fmt.Fprintln(c.in, strings.Join(words, " ")) // if it has ended, so have its answers
	select {
	case a, runs := <-c.done:
		switch {
		case !runs:
			c.restart()
			return "", cell{wrong, "the program ended"}
		case a.Cannot != "":
			return "", cell{cannot, a.Cannot}
		case a.Error != "":
			return "", cell{refused, a.Error}
		}
		return a.Says, cell{verdict: ok}
	case <-time.After(limit):
		c.restart()
		return "", cell{hangs, fmt.Sprintf("no answer in %v", limit)}
	}
}

// restart ends a program that does not answer, for the operations after this one.
func (c *client) restart() {
	c.kill()
	c.run()
}

func (c *client) send(value string) { _, _ = fmt.Fprintln(c.in, "send", value) }

// has waits until a reader has read a topic as far as a log goes, and says what differs.
func (c *client) has(reader, topic string, log []message) cell {
	var got []message
	last := log[len(log)-1].offset
	until(30*time.Second, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		got = c.read[reader+topic]
		return len(got) > 0 && got[len(got)-1].offset >= last
	})
	return compare(got, log)
}

// compare holds what a client read against the log: each message once, in its order.
func compare(got, log []message) cell {
	for i, want := range log {
		switch {
		case i == len(got):
			return cell{wrong, fmt.Sprintf("read %d messages of %d", len(got), len(log))}
		case got[i].offset > want.offset:
			return cell{wrong, fmt.Sprintf("skipped offsets %d to %d of %d messages: %.40q", want.offset, got[i].offset-1, len(log), want.value)}
		case got[i].offset < want.offset:
			return cell{wrong, fmt.Sprintf("read offset %d again after %d", got[i].offset, want.offset-1)}
		case got[i] != want:
			return cell{wrong, fmt.Sprintf("offset %d: read %.40q, and it holds %.40q", want.offset, got[i].value, want.value)}
		}
	}
	if len(got) > len(log) {
		return cell{wrong, fmt.Sprintf("read %d messages, and there are %d", len(got), len(log))}
	}
	return cell{verdict: ok}
}

// until waits for a condition, and says whether it came true.
func until(limit time.Duration, condition func() bool) bool {
	return untilEvery(limit, 20*time.Millisecond, condition)
}

func untilEvery(limit, gap time.Duration, condition func() bool) bool {
	over := time.After(limit)
	again := time.NewTicker(gap)
	defer again.Stop()
	for !condition() {
		select {
		case <-again.C:
		case <-over:
			return condition()
		}
	}
	return true
}

package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/peer"
)

// window is how many requests with entries are under way to a follower. More of them were not
// faster: a request takes everything that has come since the one before.
const window = 2

// pipeline implements raft.AppendPipeline: requests go out before earlier ones are answered.
type pipeline struct {
	t    *transport
	id   raft.ServerID
	c    *peer.Conn
	sent chan *appended         // in their order, for the goroutine that reads the answers
	full chan struct{}          // has a token for each request with entries under way
	done chan raft.AppendFuture // answers, in their order
	once sync.Once
	over chan struct{} // closed by Close
}

var (
	_ raft.AppendPipeline = (*pipeline)(nil)
	_ raft.AppendFuture   = (*appended)(nil)
)

// appended is a request and its answer.
type appended struct {
	start time.Time
	req   *raft.AppendEntriesRequest
	resp  *raft.AppendEntriesResponse
}

// Error implements raft.AppendFuture. A request without an answer is never passed to the library,
// which would treat it as a sign of life.
func (a *appended) Error() error { return nil }

// Start implements raft.AppendFuture.
func (a *appended) Start() time.Time { return a.start }

// Request implements raft.AppendFuture.
func (a *appended) Request() *raft.AppendEntriesRequest { return a.req }

// Response implements raft.AppendFuture.
func (a *appended) Response() *raft.AppendEntriesResponse { return a.resp }

// AppendEntriesPipeline implements raft.Transport.
func (t *transport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	to, err := ParseID(string(id))
	if err != nil {
		return nil, err
	}
	c, err := t.dial(to, target)
	if err != nil {
		return nil, err
	}
	p := &pipeline{
		t: t, id: id, c: c, sent: make(chan *appended, 128), full: make(chan struct{}, window), done: make(chan raft.AppendFuture, 128), over: make(chan struct{}),
	}
	t.s.goes(p.read)
	return p, nil
}

// mostPieces is into how many requests one of the library's is split. Meanwhile, the library cannot
// stop the pipeline.
const mostPieces = 8

// AppendEntries implements raft.AppendPipeline. It leaves in a the entries that it has sent. The
// library calls at most once for each new entry. So if each call sent only what fits one request, a
// follower that lags would never catch up while entries are long.
func (p *pipeline) AppendEntries(a *raft.AppendEntriesRequest, out *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	rest := *a
	for pieces, sent := 1, 0; ; pieces++ {
		piece := rest
		f, err := p.send(&piece, out)
		if err != nil {
			return nil, err
		}
		sent += len(piece.Entries)
		if sent == len(a.Entries) || pieces == mostPieces || a.Entries[sent].Type == raft.LogConfiguration { // trim may hold that back
			a.Entries = a.Entries[:sent]
			return f, nil
		}
		last := a.Entries[sent-1]
		rest.PrevLogEntry, rest.PrevLogTerm, rest.Entries = last.Index, last.Term, a.Entries[sent:]
		out = new(raft.AppendEntriesResponse)
	}
}

// send sends as much of a request as fits, and removes the rest. It waits while the window is full.
func (p *pipeline) send(a *raft.AppendEntriesRequest, out *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if err := p.t.trim(p.id, a); err != nil {
		return nil, err
	}
	if len(a.Entries) > 0 && !task.Send(p.full, struct{}{}, p.over) {
		return nil, errClosed
	}
	f := &appended{start: time.Now(), req: a, resp: out}
	if !task.Send(p.sent, f, p.over) {
		return nil, errClosed
	}
	if err := p.c.Send(MsgAppend, encodeAppend(a)...); err != nil {
		_ = p.Close()
		return nil, err
	}
	return f, nil
}

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.done }

// Close implements raft.AppendPipeline.
func (p *pipeline) Close() error {
	p.once.Do(func() {
		close(p.over)
		p.t.drop(p.c)
	})
	return nil
}

// read hands on answers. After an error the next request meets a closed pipeline, and the library
// goes on without one.
func (p *pipeline) read() {
	defer func() { _ = p.Close() }()
	for {
		var f *appended
		select {
		case f = <-p.sent:
		case <-p.over:
			return
		}
		b, err := answer(p.c, MsgAppended)
		if err == nil {
			err = decodeAppended(b, f.resp)
		}
		if err == nil {
			err = p.t.took(p.id, f.req, f.resp, f.start)
		}
		if err != nil {
			return
		}
		if len(f.req.Entries) > 0 {
			<-p.full
		}
		if !task.Send[raft.AppendFuture](p.done, f, p.over) {
			return
		}
		if !f.resp.Success { // the library takes no more answers, but may go on sending
			return
		}
	}
}

package netsim

import "slices"

// This file keeps back single messages of connections, or ends a connection before one.

// Splitter finds the messages in one connection. Network.mu is held during its calls.
type Splitter interface {
	// Split gets what one side writes, in order. client says that this side dialled. Split calls
	// each for every message whose kind becomes known with these bytes. at is the start of the
	// message, relative to them. It is negative if the message began earlier.
	Split(client bool, p []byte, each func(at int, kind string))
}

// Message is a rule for the messages of one kind that From sends to To. An empty name matches every
// host.
type Message struct {
	From, To, Kind string
	Drop           bool // end the connection before the message; false: hold it and what follows
	// FirstConn limits the rule to the first connection that it matches between each pair of hosts,
	// so that a retry on a new connection overtakes a held message.
	FirstConn bool
}

// messageSet is one call of Intercept. Guarded by Network.mu.
type messageSet struct {
	rules  []Message
	counts Intercepted
	first  []*stream // see Message.FirstConn
}

// isFirst reports whether no other stream between the same hosts has matched before.
func (set *messageSet) isFirst(s *stream) bool {
	for _, o := range set.first {
		if o.src.host.name == s.src.host.name && o.dst.host.name == s.dst.host.name {
			return o == s
		}
	}
	set.first = append(set.first, s)
	return true
}

// Intercepted counts what a set of rules did to messages.
type Intercepted struct{ Held, Dropped int64 }

// begun is a message whose first byte may not have been sent yet.
type begun struct {
	at      int64 // number of its first byte
	kind    string
	alias   string      // a second kind; empty: none
	counted *messageSet // that has counted it last
}

func (b *begun) is(kind string) bool { return kind == b.kind || kind != "" && kind == b.alias }

// SplitBy sets how new connections are split into messages. split returns nil for a connection of
// an unknown kind.
func (n *Network) SplitBy(split func(to Addr) Splitter) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.split = split
}

// Watch has each called for every message that a living host writes, if its kind is known.
// Network.mu is held during the calls. Rules for the alias, if there is one, match the message too.
func (n *Network) Watch(each func(from, to, kind string) (alias string)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.watch = each
}

// Intercept adds rules for messages that are written from now on. Rules of other calls stay in
// force. undo removes these rules, and releases the messages that they held.
func (n *Network) Intercept(rules []Message) (undo func() Intercepted) {
	set := &messageSet{rules: slices.Clone(rules)}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.messages = append(n.messages, set)
	return func() Intercepted {
		n.mu.Lock()
		defer n.mu.Unlock()
		if i := slices.Index(n.messages, set); i >= 0 {
			n.messages = slices.Delete(n.messages, i, i+1)
			for _, c := range n.sortedConns() {
				c.out.transmit()
			}
		}
		return set.counts
	}
}

// read notes which messages begin in bytes that are about to be pushed.
func (s *stream) read(p []byte) {
	if s.split != nil {
		s.split.Split(s.dialed, p, s.found)
	}
}

// begin notes a message. at is relative to the bytes that are about to be pushed.
func (s *stream) begin(at int, kind string) {
	var alias string
	if s.net.watch != nil {
		alias = s.net.watch(s.src.host.name, s.dst.host.name, kind)
	}
	if len(s.net.messages) > 0 || s.pending() {
		s.begun = append(s.begun, begun{at: max(s.end()+int64(at), s.sent), kind: kind, alias: alias})
	}
}

// limit returns up to which byte messages may go on their way, and whether the connection ends
// there.
func (s *stream) limit() (end int64, cut bool) {
	for len(s.begun) > 0 && s.begun[0].at < s.sent {
		s.begun = s.begun[1:] // it is on its way
	}
	for i := range s.begun {
		b := &s.begun[i]
		for _, set := range s.net.messages {
			for _, r := range set.rules {
				if !b.is(r.Kind) || r.From != "" && r.From != s.src.host.name || r.To != "" && r.To != s.dst.host.name {
					continue
				}
				switch {
				case r.FirstConn && !set.isFirst(s):
					continue
				case b.counted == set:
				case r.Drop:
					set.counts.Dropped++
				default:
					set.counts.Held++
				}
				b.counted = set
				return b.at, r.Drop
			}
		}
	}
	return s.end(), false
}

// sever ends the connection for both sides, as if the link had lost it: what was sent arrives.
func (s *stream) sever() {
	now := s.net.now()
	s.begun = nil
	s.dst.resetAt(max(now, s.lastArrival))
	s.src.resetAt(now + max(s.net.min, 1)) // who writes it does not learn it from the same call
	s.drop()
}

package main

// Clients and peers send one JSON request at a time over TCP, and get one JSON response.

import (
	"encoding/json"
	"log"
	"net"
	"time"
)

// accept passes each connection on an address to a goroutine of its own, for ever.
func accept(addr string, handle func(net.Conn)) {
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		log.Fatal(err)
	}
	for {
		conn, err := listener.Accept()
		if err != nil {
			log.Fatal(err)
		}
		go handle(conn)
	}
}

// serve answers the requests on an address for ever.
func serve[Request, Response any](addr string, handle func(Request) Response) {
	accept(addr, func(conn net.Conn) {
		defer conn.Close()
		in, out := json.NewDecoder(conn), json.NewEncoder(conn)
		for {
			var request Request
			if in.Decode(&request) != nil || out.Encode(handle(request)) != nil {
				return
			}
		}
	})
}

// peerRequest has exactly one field set.
type peerRequest struct {
	Vote    *voteRequest   `json:",omitempty"`
	Append  *appendRequest `json:",omitempty"`
	Forward *command       `json:",omitempty"`
}

func (n *node) handlePeer(r peerRequest) any {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case r.Vote != nil:
		return n.handleVote(r.Vote)
	case r.Append != nil:
		return n.handleAppend(r.Append)
	case r.Forward != nil:
		return n.execute(*r.Forward)
	}
	return nil
}

// peer is a connection to another node, which it opens on demand. One goroutine uses it.
type peer struct {
	addr string
	conn net.Conn // nil while it is not connected
	in   *json.Decoder
}

// call sends a request once. After an error, the request may still take effect.
func (p *peer) call(request peerRequest, response any) error {
	if p.conn == nil {
		conn, err := net.DialTimeout("tcp", p.addr, electionTimeout/2)
		if err != nil {
			return err
		}
		p.conn, p.in = conn, json.NewDecoder(conn)
	}
	err := p.conn.SetDeadline(time.Now().Add(electionTimeout))
	if err == nil {
		err = json.NewEncoder(p.conn).Encode(request)
	}
	if err == nil {
		err = p.in.Decode(response)
	}
	if err != nil {
		p.close() // a late response would be mistaken for the next one
	}
	return err
}

func (p *peer) close() {
	if p.conn != nil {
		_ = p.conn.Close()
		p.conn = nil
	}
}

func callOnce(addr string, request peerRequest, response any) error {
	p := peer{addr: addr}
	defer p.close()
	return p.call(request, response)
}

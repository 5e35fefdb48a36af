// Command server stores append-only logs and registers, on one node or replicated with Raft. One
// node is a group whose majority is itself, and can serve a queue instead. The flags in variants.go
// switch on a bug or an unusual behaviour. It has no snapshots and no membership changes, and runs
// only on Linux.
package main

import (
	"flag"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"
)

func main() {
	dir := flag.String("data", "", "the data directory")
	clientAddr := flag.String("listen", "", "the address for clients")
	peers := flag.String("peers", "", "the Raft addresses of all nodes, separated by commas")
	self := flag.Int("index", 0, "this node's position in -peers")
	isQueue := flag.Bool("queue", false, "serve a queue instead of logs and registers")
	flag.Parse()
	log.SetFlags(log.LstdFlags | log.Lmicroseconds)

	if *slowStart {
		time.Sleep(3 * time.Second)
	}
	if *repairsHeader || *trustsHeader {
		if err := checkHeader(*dir); err != nil {
			log.Fatalf("cannot start: %v", err)
		}
	}
	n, err := openNode(*dir, *self, strings.Split(*peers, ","))
	if err != nil {
		log.Fatalf("cannot recover: %v", err)
	}
	go n.tick()
	go serve(n.peers[n.self], n.handlePeer)
	if *isQueue {
		b := &broker{node: n, delivered: map[int]bool{}}
		go accept(*clientAddr, b.serveConn)
	} else {
		go serve(*clientAddr, n.handleClient)
	}

	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	<-stop
	if *finalFlush { // otherwise every acknowledged write should be durable already
		n.wal.isClosing.Store(true)
		n.handleClient(command{})
	}
}

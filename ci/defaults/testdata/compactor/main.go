// Command compactor is a one-node server for the Redis commands of the log workload. It takes snapshots in the
// background.
package main

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"strconv"
	"strings"
)

// The bugs.
const (
	earlyRename   = "early-rename"   // the new log replaces the old one before it has the latest records
	trustsEnds    = "trusts-ends"    // a record counts as whole if its first and last bytes are there
	loadsLeftover = "loads-leftover" // recovery loads an unfinished snapshot
)

var bug = flag.String("bug", "none", "the planted bug")

func main() {
	address, dir := flag.String("listen", "", "the address for clients"), flag.String("data", "", "the data directory")
	flag.Parse()
	check(os.Chdir(*dir))
	s := openStore()
	go s.compactLoop()
	listener := must(net.Listen("tcp", *address))
	for {
		go s.serve(must(listener.Accept()))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func (s *store) serve(conn net.Conn) {
	defer conn.Close()
	for in := bufio.NewReader(conn); ; {
		var count, size int
		if _, err := fmt.Fscanf(in, "*%d\n", &count); err != nil {
			return
		}
		args := make([]string, count)
		for i := range args {
			_, _ = fmt.Fscanf(in, "$%d\n", &size) // the next read fails too
			arg := make([]byte, size+2)
			if _, err := io.ReadFull(in, arg); err != nil {
				return
			}
			args[i] = string(arg[:size])
		}
		fmt.Fprint(conn, s.execute(args))
	}
}

func bulk(s string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(s), s) }

func (s *store) execute(args []string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch strings.ToUpper(args[0]) {
	case "PING":
		return "+PONG\r\n"
	case "INFO":
		return bulk("redis_version:7.0.0\r\nrole:master\r\nloading:0\r\nmaster_repl_offset:0\r\nconnected_slaves:0\r\n")
	case "RPUSH":
		for _, value := range args[2:] {
			s.push(args[1], value)
		}
		return fmt.Sprintf(":%d\r\n", len(s.list(args[1])))
	case "EVAL": // the script that returns a list's length and a range
		list := s.list(args[3])
		from, to := min(must(strconv.Atoi(args[4])), len(list)), min(must(strconv.Atoi(args[5]))+1, len(list))
		return fmt.Sprintf("*2\r\n:%d\r\n*%d\r\n%s", len(list), to-from, strings.Join(list[from:to], ""))
	}
	return "-ERR unknown command\r\n"
}

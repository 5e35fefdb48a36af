// Command job is a service for tests of Compose projects. Its arguments are steps of three words:
//
//	write PATH TEXT    writes a file
//	read PATH TEXT     expects a file's contents
//	dial ADDRESS TEXT  expects a server's greeting, or "refused"
//	serve PORT TEXT    greets every connection
//	trap TERM STATUS   exits with that status on SIGTERM
package main

import (
	"errors"
	"io"
	"log"
	"net"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"syscall"
	"time"
)

func main() {
	for step := range slices.Chunk(os.Args[1:], 3) {
		var err error
		got := []byte(step[2])
		switch step[0] {
		case "write":
			err = os.WriteFile(step[1], got, 0o644)
		case "read":
			got, err = os.ReadFile(step[1])
		case "dial":
			got, err = dial(step[1])
		case "trap":
			stop := make(chan os.Signal, 1)
			signal.Notify(stop, syscall.SIGTERM)
			go func() {
				<-stop
				status, _ := strconv.Atoi(step[2])
				os.Exit(status)
			}()
		case "serve":
			err = serve(step[1], got)
		}
		if err != nil || string(got) != step[2] {
			log.Fatalf("%v: got %q, %v", step, got, err)
		}
	}
}

// dial retries while a forwarded port has no server yet.
func dial(address string) (greeting []byte, err error) {
	for deadline := time.Now().Add(time.Minute); len(greeting) == 0 && time.Now().Before(deadline); {
		conn, err := net.DialTimeout("tcp", address, 20*time.Second)
		if errors.Is(err, syscall.ECONNREFUSED) {
			return []byte("refused"), nil
		} else if err != nil {
			return nil, err
		}
		greeting, _ = io.ReadAll(conn)
		conn.Close()
	}
	return greeting, nil
}

func serve(port string, greeting []byte) error {
	listener, err := net.Listen("tcp", ":"+port)
	for err == nil {
		var conn net.Conn
		if conn, err = listener.Accept(); err == nil {
			conn.Write(greeting)
			conn.Close()
		}
	}
	return err
}

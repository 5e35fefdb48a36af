package testcluster

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net"
	"regexp"
	"strconv"
)

const loopback = "127.0.0.1"

// Listener describes how clients reach the brokers. The zero value uses free ports on loopback,
// without TLS or SASL.
type Listener struct {
	Port      int    // of n1; the other brokers use the following ports
	Bind      string // the host to listen on
	Advertise string // the host in metadata responses; by default, the one listened on
	TLS       bool
	TLSDir    string            // holds the certificate and its key, which are generated if missing
	Users     map[string]string // passwords by user name; if there are any, SASL is required
}

func (l *Listener) validate(brokers int) error {
	if highest := math.MaxUint16 - max(brokers, 1) + 1; l.Port < 0 || l.Port > highest {
		return fmt.Errorf("invalid port %d (want 1 to %d: the brokers use consecutive ports)", l.Port, highest)
	}
	for _, host := range []string{l.Bind, l.Advertise} {
		if host != "" && net.ParseIP(host) == nil && !regexp.MustCompile(`^\w[\w.-]*$`).MatchString(host) {
			return fmt.Errorf("invalid host %q (want a name or an IP address, without a scheme or port)", host)
		}
	}
	if net.ParseIP(l.Advertise).IsUnspecified() {
		return fmt.Errorf("cannot advertise %s (want a host that clients can connect to)", l.Advertise)
	}
	for user, password := range l.Users {
		if user == "" || password == "" {
			return errors.New("a SASL user needs a name and a password")
		}
	}
	return nil
}

// localHost returns the host at which this process reaches the brokers.
func (l *Listener) localHost() string {
	if l.Bind == "" || net.ParseIP(l.Bind).IsUnspecified() {
		return loopback
	}
	return l.Bind
}

// bind opens the port of the broker with the given index. Connections wait until serve is called.
func (f *front) bind(index int) (err error) {
	cfg, port := &f.cluster.cfg.Listener, "0"
	if f.cluster.memory != nil {
		f.address = string(f.node) + ":9092"
		f.bound, f.local = f.address, f.address
		f.listener, err = f.open()
		return err
	}
	if cfg.Port != 0 {
		port = strconv.Itoa(cfg.Port + index)
	}
	f.bound = net.JoinHostPort(cmp.Or(cfg.Bind, loopback), port)
	if f.listener, err = f.open(); err != nil {
		return err
	}
	f.bound = f.listener.Addr().String()
	_, port, _ = net.SplitHostPort(f.bound) // a listener's address is valid
	f.local = net.JoinHostPort(cfg.localHost(), port)
	f.address = net.JoinHostPort(cmp.Or(cfg.Advertise, cfg.localHost()), port)
	if cfg.Port != 0 { // not pinned: Accept could return a client that was waiting for this port
		return nil
	}
	if f.pin[0], err = net.Dial("tcp", f.local); err == nil {
		f.pin[1], err = f.listener.Accept()
	}
	return err
}

func (f *front) open() (net.Listener, error) {
	if memory := f.cluster.memory; memory != nil {
		return memory.Host(string(f.node)).Listen("tcp", f.bound)
	}
	return net.Listen("tcp", f.bound)
}

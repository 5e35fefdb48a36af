// Package egress keeps a command on Linux from reaching other machines, except for allowed hosts.
//
// The command stays in this machine's network, so it reaches every local server, its own ports are
// reachable, and no privilege is needed. A seccomp filter passes each destination to this process for
// approval. That prevents accidents, but is no sandbox: a hostile program can evade it, and a local
// proxy can act on the command's behalf.
package egress

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// AnyHost is the entry that lifts the restriction.
const AnyHost = "*"

// ErrUnsupported is returned, wrapped, by Guard.Start if the kernel cannot restrict a command.
var ErrUnsupported = errors.New("cannot restrict the network")

const (
	dnsPort       = 53
	lookupTimeout = 5 * time.Second
	maxBlocked    = 8 // destinations that Blocked lists
)

// Guard decides which destinations the commands that it starts may reach. It is safe for concurrent
// use.
type Guard struct {
	allowsAll  bool
	hosts      []host
	isLoopback func(netip.Addr) bool
	lookup     func(ctx context.Context, network, name string) ([]netip.Addr, error)

	mu      sync.Mutex       // guards the fields below
	allowed []netip.AddrPort // port 0 stands for all ports
	blocked []string
}

// host is an allowed name or address. Port 0 stands for all ports.
type host struct {
	name string
	port uint16
}

var dnsName = regexp.MustCompile(`^([\w-]+\.)*[\w-]*[A-Za-z][\w-]*\.?$`)

// New returns a guard that allows this machine's addresses, and each HOST or HOST:PORT of entries.
func New(entries []string) (*Guard, error) {
	g := &Guard{isLoopback: netip.Addr.IsLoopback, lookup: net.DefaultResolver.LookupNetIP}
	for i, entry := range entries {
		h, ok := parseHost(entry)
		switch {
		case entry == AnyHost:
			g.allowsAll = true
		case !ok: // the entry is not quoted, because it may be a URL with a password
			return nil, fmt.Errorf("host %d is invalid (want HOST or HOST:PORT, such as db.test:5432)", i+1)
		default:
			g.hosts = append(g.hosts, h)
		}
	}
	if slices.ContainsFunc(g.hosts, func(h host) bool { return dnsName.MatchString(h.name) }) {
		g.allowed = nameServers()
	}
	return g, nil
}

func parseHost(entry string) (h host, ok bool) {
	h.name = entry
	if name, port, err := net.SplitHostPort(entry); err == nil {
		number, err := strconv.ParseUint(port, 10, 16)
		if err != nil || number == 0 {
			return h, false
		}
		h = host{name, uint16(number)}
	}
	_, err := netip.ParseAddr(h.name)
	return h, err == nil || dnsName.MatchString(h.name)
}

// nameServers returns the servers with which a command resolves an allowed name.
func nameServers() (servers []netip.AddrPort) {
	text, _ := os.ReadFile("/etc/resolv.conf") // without it, resolvers ask this machine
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) > 1 && words[0] == "nameserver" {
			address, _ := netip.ParseAddr(words[1]) // the zero value matches nothing
			servers = append(servers, netip.AddrPortFrom(address.WithZone(""), dnsPort))
		}
	}
	return servers
}

// admit reports whether a destination is allowed, and otherwise records it.
func (g *Guard) admit(to netip.AddrPort) bool {
	to = netip.AddrPortFrom(to.Addr().Unmap(), to.Port())
	if g.isLoopback(to.Addr()) || to.Addr().IsUnspecified() || g.isAllowed(to) {
		return true
	}
	current := g.resolve() // addresses change, and the command may have seen newer ones
	g.mu.Lock()
	defer g.mu.Unlock()
	if matches(current, to) {
		g.allowed = append(g.allowed, to)
		return true
	}
	name := to.String()
	if to.Port() == dnsPort {
		name = "a DNS server"
	}
	if len(g.blocked) < maxBlocked && !slices.Contains(g.blocked, name) {
		g.blocked = append(g.blocked, name)
	}
	return false
}

func (g *Guard) isAllowed(to netip.AddrPort) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return matches(g.allowed, to)
}

func matches(allowed []netip.AddrPort, to netip.AddrPort) bool {
	return slices.Contains(allowed, to) || slices.Contains(allowed, netip.AddrPortFrom(to.Addr(), 0))
}

// resolve returns the addresses of this machine and of the allowed hosts. It leaves out those that it
// cannot find, so they are blocked.
func (g *Guard) resolve() (all []netip.AddrPort) {
	own, _ := net.InterfaceAddrs()
	for _, address := range own {
		prefix, _ := netip.ParsePrefix(address.String())
		all = append(all, netip.AddrPortFrom(prefix.Addr(), 0))
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	for _, h := range g.hosts {
		addresses, _ := g.lookup(ctx, "ip", h.name)
		for _, address := range addresses {
			all = append(all, netip.AddrPortFrom(address.Unmap().WithZone(""), h.port))
		}
	}
	return all
}

// Blocked describes the first few destinations that the commands were kept from.
func (g *Guard) Blocked() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.blocked)
}

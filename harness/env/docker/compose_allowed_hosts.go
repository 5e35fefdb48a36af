// The exceptions to a Compose project's isolation: outside hosts that the user allows by name.

package docker

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/internal/nodes/gateway"
)

const (
	allowHostFlag = "--compose-allow-host"
	// dockerHostName is Docker Desktop's name for the user's machine.
	dockerHostName = "host.docker.internal"
	loopback       = "127.0.0.1"
)

// hostAndPort matches a DNS name or an IPv4 address in lower case, with an optional port.
var hostAndPort = regexp.MustCompile(`^([\w-]+(?:\.[\w-]+)*)\.?(?::(\d+))?$`)

// AllowHosts lets the services open TCP connections to outside hosts, each given as HOST or
// HOST:PORT. The connections come from this process. Call it before Up.
func (p *Project) AllowHosts(hosts ...string) error { return p.model.allowHosts(hosts) }

func (m *model) allowHosts(hosts []string) error {
	for i, entry := range hosts {
		host, port, err := parseAllowedHost(entry)
		if err != nil { // the entry is not quoted, because it may be a URL with a password
			return fmt.Errorf("%s: host %d %w", allowHostFlag, i+1, err)
		}
		if m.hosts[host] {
			return fmt.Errorf("%s: %s is a name within the project (want an outside host)", allowHostFlag, host)
		}
		m.allowHost(host, port)
		if m.leadsToOwnInstance(m.allowed[len(m.allowed)-1]) {
			return fmt.Errorf("%s: the file publishes port %d, so on this machine it belongs to your own instance. "+
				"Without the flag, %s leads to the project's copy of that service", allowHostFlag, port, entry)
		}
	}
	if len(hosts) > 0 {
		m.addNote("the isolation has exceptions: services may connect to %s", strings.Join(hosts, ", "))
	}
	return nil
}

// leadsToOwnInstance reports whether h is a port of this machine that the file publishes. Brokers that
// advertise it would join the user's running cluster.
func (m *model) leadsToOwnInstance(h gateway.AllowedHost) bool {
	return h.Target == loopback && m.publishes(strconv.Itoa(int(h.Port)))
}

func (m *model) publishes(port string) bool {
	_, ok := m.published[port]
	return ok
}

// parseAllowedHost returns the port 0 if the entry has none. Its errors complete a sentence whose
// subject is the entry.
func parseAllowedHost(entry string) (host string, port uint16, err error) {
	errInvalid := errors.New("is invalid (want HOST or HOST:PORT with a name or an IPv4 address, " +
		"such as repo.example.com:443; repeat the flag for more hosts)")
	match := hostAndPort.FindStringSubmatch(strings.ToLower(entry))
	if match == nil {
		return "", 0, errInvalid
	}
	host = match[1]
	number, err := strconv.ParseUint(match[2], 10, 16)
	if match[2] != "" && (err != nil || number == 0) {
		return "", 0, errInvalid
	}
	addr, err := netip.ParseAddr(host)
	isMalformedAddress := err != nil && strings.Trim(host, "0123456789.") == ""
	switch {
	case host == "localhost", addr.IsLoopback():
		return "", 0, fmt.Errorf("is a container's own address: for this machine, allow %s and use that name in the service",
			dockerHostName)
	case isMalformedAddress, addr.IsUnspecified(), addr.IsMulticast():
		return "", 0, errInvalid
	case gateway.IsOwnAddress(addr):
		return "", 0, errors.New("is the gateway's address, which stands for an outside name: allow that name")
	}
	return host, uint16(number), nil
}

// allowHost gives a name an address of its own, which tells the gateway where a connection leads.
func (m *model) allowHost(host string, port uint16) {
	if addr, err := netip.ParseAddr(host); err == nil {
		m.allowed = append(m.allowed, gateway.AllowedHost{Address: addr, Port: port, Target: host})
		return
	}
	allowed := gateway.AllowedHost{Name: host, Address: gateway.NamedAddress(len(m.allowed)), Port: port, Target: host}
	if i := slices.IndexFunc(m.allowed, func(h gateway.AllowedHost) bool { return h.Name == host }); i >= 0 {
		allowed.Address = m.allowed[i].Address
	}
	isThisMachine := host == dockerHostName
	for _, service := range sortedKeys(m.services) {
		rewriteExtraHosts(lookup(m.services, service), func(name, address string) string {
			addr, _ := netip.ParseAddr(address)
			switch {
			case !strings.EqualFold(name, host):
			case gateway.IsOwnAddress(addr): // the file has host-gateway
				isThisMachine = true
				return allowed.Address.String()
			case addr.Is4() && addr.IsGlobalUnicast(): // the service uses this address instead of DNS
				m.allowHost(address, port)
			}
			return address
		})
	}
	if isThisMachine {
		allowed.Target = loopback
	}
	m.allowed = append(m.allowed, allowed)
}

// isAllowed reports whether a port of a name or an address is allowed. The port "" stands for all.
func (m *model) isAllowed(host, port string) bool {
	return slices.ContainsFunc(m.allowed, func(h gateway.AllowedHost) bool {
		return (h.Name == host || h.Address.String() == host) && (h.Port == 0 || strconv.Itoa(int(h.Port)) == port)
	})
}

// The network of a room: a bridge, and a namespace with a veth for each node.

package room

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/assay-project/assay/internal/agent"
	"github.com/assay-project/assay/internal/machine"
)

// bridge connects the nodes with each other, and with the clients, whose addresses are all local to
// the supervisor's namespace.
type bridge struct {
	link  netlink.Link
	nodes int
}

func subnet(a netip.Addr, bits int) *net.IPNet {
	return &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(bits, 32)}
}

func clients() *net.IPNet { return subnet(netip.AddrFrom4([4]byte{10, 66, 128, 0}), 17) }

// hardware returns the Ethernet address that goes with an IP address.
func hardware(a netip.Addr) net.HardwareAddr { return append([]byte{2, 0}, a.AsSlice()...) }

func newBridge(nodes int) (*bridge, error) {
	if err := machine.MountProc(); err != nil { // the library of nftables finds namespaces there
		return nil, err
	}
	noIPv6()
	b := &bridge{link: &netlink.Bridge{LinkAttrs: attributes("room", OperatorAddr())}, nodes: nodes}
	if err := netlink.LinkAdd(b.link); err != nil {
		return nil, fmt.Errorf("make a bridge: %w", err)
	}
	lo, err := b.configure(b.link, OperatorAddr())
	if err == nil {
		err = netlink.RouteAdd(&netlink.Route{LinkIndex: lo, Dst: clients(), Type: unix.RTN_LOCAL, Table: unix.RT_TABLE_LOCAL, Scope: netlink.SCOPE_HOST})
	}
	if err != nil {
		return nil, fmt.Errorf("set the bridge up: %w", err)
	}
	return b, nil
}

func attributes(name string, a netip.Addr) netlink.LinkAttrs {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.HardwareAddr = name, hardware(a)
	return attrs
}

// noIPv6 keeps the new links of this thread's namespace from getting a second address, which no
// rule would be about.
func noIPv6() {
	_ = os.WriteFile("/proc/sys/net/ipv6/conf/default/disable_ipv6", []byte("1"), 0) // there may be no IPv6
}

// configure brings a link of this thread's namespace up, and its loopback, whose index it returns.
// All neighbours are known for good. So a node without power is silent, and is not reported as
// unreachable, and it is heard at once when it is back.
func (b *bridge) configure(link netlink.Link, own netip.Addr) (int, error) {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return 0, err
	}
	errs := []error{netlink.LinkSetUp(lo), netlink.AddrAdd(link, &netlink.Addr{IPNet: subnet(own, 24)}), netlink.LinkSetUp(link)}
	for i := range b.nodes + 1 {
		peer := OperatorAddr()
		if i < b.nodes {
			peer = NodeAddr(i)
		}
		if peer != own {
			errs = append(errs, netlink.NeighAdd(&netlink.Neigh{LinkIndex: link.Attrs().Index, State: netlink.NUD_PERMANENT, IP: peer.AsSlice(), HardwareAddr: hardware(peer)}))
		}
	}
	return lo.Attrs().Index, errors.Join(errs...)
}

// port is the network of one node. It is used by one goroutine at a time.
type port struct {
	bridge  *bridge
	number  int
	renewed int
	ns      int          // the descriptor of the namespace
	link    netlink.Link // the end of the veth at the bridge
	shaper  *agent.Shaper
	rules   agent.RuleSet           // in force
	earlier map[string]agent.Counts // what they did in namespaces that are gone
}

// newPort returns the network of the i-th node. It is not plugged in.
func (b *bridge) newPort(i int) (*port, error) {
	p := &port{bridge: b, number: i}
	return p, p.make()
}

// onThread runs do on a thread that ends afterwards, so that do may move it to another namespace.
func onThread(do func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		done <- do()
	}()
	return <-done
}

// inside runs do in the node's namespace.
func (p *port) inside(do func() error) error {
	return onThread(func() error {
		if err := unix.Setns(p.ns, unix.CLONE_NEWNET); err != nil {
			return err
		}
		return do()
	})
}

func (p *port) make() error {
	err := onThread(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		noIPv6()
		p.ns, err = unix.Open("/proc/thread-self/ns/net", unix.O_RDONLY|unix.O_CLOEXEC, 0)
		return err
	})
	if err != nil {
		return fmt.Errorf("make a network namespace: %w", err)
	}
	own, attrs := NodeAddr(p.number), netlink.NewLinkAttrs()
	attrs.Name, attrs.Flags = fmt.Sprintf("node%d.%d", p.number, p.renewed), net.FlagUp
	p.link = &netlink.Veth{LinkAttrs: attrs, PeerName: "eth0", PeerHardwareAddr: hardware(own), PeerNamespace: netlink.NsFd(p.ns), PeerTxQLen: -1}
	if err := netlink.LinkAdd(p.link); err != nil {
		return fmt.Errorf("make a veth: %w", err)
	}
	p.shaper = agent.NewShaper(p.ns)
	return p.inside(func() error {
		eth, err := netlink.LinkByName("eth0")
		if err == nil {
			_, err = p.bridge.configure(eth, own)
		}
		if err == nil {
			err = netlink.RouteAdd(&netlink.Route{LinkIndex: eth.Attrs().Index, Dst: clients(), Gw: OperatorAddr().AsSlice()})
		}
		if err != nil {
			return fmt.Errorf("set a node's network up: %w", err)
		}
		return nil
	})
}

// plug connects the node to the bridge, or takes it off.
func (p *port) plug(in bool) error {
	master := 0
	if in {
		master = p.bridge.link.Attrs().Index
	}
	if err := netlink.LinkSetMasterByIndex(p.link, master); err != nil {
		return fmt.Errorf("attach a node's network: %w", err)
	}
	return nil
}

// apply replaces the rules, and reports what the replaced ones did.
func (p *port) apply(rules agent.RuleSet) (agent.Report, error) {
	if len(rules.Rules)+len(p.rules.Rules) == 0 {
		return agent.Report{}, nil
	}
	report, err := p.shaper.Apply(rules)
	if err != nil {
		return report, err
	}
	for id, c := range p.earlier {
		report.Counts[id] = agent.Counts{Dropped: report.Counts[id].Dropped + c.Dropped, Delayed: report.Counts[id].Delayed + c.Delayed}
	}
	p.rules, p.earlier = rules, nil
	return report, nil
}

// renew replaces the namespace by a new one with the same address and rules.
func (p *port) renew() error {
	rules := p.rules
	report, err := p.apply(agent.RuleSet{})
	if err != nil {
		return err
	}
	p.renewed++
	if err := errors.Join(netlink.LinkDel(p.link), unix.Close(p.ns)); err != nil {
		return fmt.Errorf("remove a node's network: %w", err)
	}
	if err := p.make(); err != nil {
		return err
	}
	_, err = p.apply(rules)
	p.earlier = report.Counts
	return err
}

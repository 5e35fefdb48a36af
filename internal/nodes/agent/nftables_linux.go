package agent

import (
	"encoding/binary"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
)

// tableName is the one table that the agent owns. Nothing else in the container's network is
// touched.
const tableName = "assay"

// queueKind selects the kernel mechanism that passes packets to a delayQueue.
type queueKind uint8

const (
	nftQueue     queueKind = iota // nftables' own expression (CONFIG_NFT_QUEUE)
	xtablesQueue                  // the iptables target through nft_compat, if CONFIG_NFT_QUEUE is off
)

// maxPeersPerSet bounds the addresses of one set, so that it fits into one netlink attribute.
const maxPeersPerSet = 1000

// installRules replaces the agent's table in one transaction, so the rules change atomically. ns is
// the file descriptor of a network namespace, or 0 for the current one. queues must have an entry
// for each delay in set.
func installRules(ns int, set RuleSet, queues map[delay]*delayQueue) error {
	err := installRulesWith(ns, nftQueue, set, queues)
	if err != nil && len(queues) > 0 {
		err = installRulesWith(ns, xtablesQueue, set, queues)
	}
	if err != nil {
		return fmt.Errorf("program nftables (it needs CAP_NET_ADMIN, and a kernel with nf_tables, and NFQUEUE for delays): %w", err)
	}
	return nil
}

func installRulesWith(ns int, kind queueKind, set RuleSet, queues map[delay]*delayQueue) error {
	conn, err := nftables.New(nftables.WithNetNSFd(ns))
	if err != nil {
		return err
	}
	table := &nftables.Table{Name: tableName, Family: nftables.TableFamilyIPv4}
	conn.AddTable(table) // DelTable fails if the table does not exist
	conn.DelTable(table)
	if len(set.Rules) == 0 {
		return conn.Flush()
	}
	conn.AddTable(table)
	b := tableBuilder{conn: conn, table: table, kind: kind, chains: make(map[string]*nftables.Chain)}
	// Merge rules that differ only in their peer. There can be many, because each client has its
	// own address.
	var distinct []Rule
	peers := make(map[Rule][]nftables.SetElement)
	for _, r := range set.Rules {
		subnet := netip.PrefixFrom(r.Peer, ipv4Bits-int(r.HostBits)).Masked()
		peer := nftables.SetElement{Key: subnet.Addr().AsSlice()}
		r.Peer = (netip.Addr{})
		if peers[r] == nil {
			distinct = append(distinct, r)
		}
		peers[r] = append(peers[r], peer)
	}
	for _, r := range distinct {
		for chunk := range slices.Chunk(peers[r], maxPeersPerSet) {
			if err := b.addRule(r, chunk, queues); err != nil {
				return err
			}
		}
	}
	return conn.Flush()
}

// tableBuilder builds the chains of one transaction.
type tableBuilder struct {
	conn     *nftables.Conn
	table    *nftables.Table
	kind     queueKind
	chains   map[string]*nftables.Chain // by direction and, for delays, rule ID
	setCount int
}

// chain returns the chain for a direction, and creates it if necessary. An empty delayID selects
// the drop chain, and a rule ID selects that rule's delay chain. A released packet continues with
// the next chain, so delays with different IDs add up, as they do on a real path.
func (b *tableBuilder) chain(dir Direction, delayID string) *nftables.Chain {
	key := string(dir) + delayID
	if b.chains[key] == nil {
		hook, priority := nftables.ChainHookInput, nftables.ChainPriority(0)
		if dir == Out {
			hook = nftables.ChainHookOutput
		}
		if delayID != "" {
			priority = nftables.ChainPriority(10 + len(b.chains))
		}
		b.chains[key] = b.conn.AddChain(&nftables.Chain{
			Name: fmt.Sprint(dir, len(b.chains)), Table: b.table,
			Type: nftables.ChainTypeFilter, Hooknum: hook, Priority: &priority,
		})
	}
	return b.chains[key]
}

// addRule adds the nftables rules that apply r to peers. They carry r.ID as user data, by which
// readDropCounters identifies their counters.
func (b *tableBuilder) addRule(r Rule, peers []nftables.SetElement, queues map[delay]*delayQueue) error {
	b.setCount++
	set := &nftables.Set{Table: b.table, Name: fmt.Sprint("peers", b.setCount), KeyType: nftables.TypeIPAddr}
	if err := b.conn.AddSet(set, peers); err != nil {
		return err
	}
	offset := uint32(12) // the source address in an IPv4 header
	if r.Dir == Out {
		offset = 16 // the destination address
	}
	emit := func(chain *nftables.Chain, exprs ...[]expr.Any) {
		match := []expr.Any{
			&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: 4},
			&expr.Bitwise{
				SourceRegister: 1, DestRegister: 1, Len: 4,
				Mask: net.CIDRMask(ipv4Bits-int(r.HostBits), ipv4Bits), Xor: make([]byte, 4),
			},
			&expr.Lookup{SourceRegister: 1, SetName: set.Name, SetID: set.ID},
		}
		b.conn.AddRule(&nftables.Rule{
			Table:    b.table,
			Chain:    chain,
			Exprs:    append(match, slices.Concat(exprs...)...),
			UserData: []byte(r.ID),
		})
	}
	drop := []expr.Any{&expr.Counter{}, &expr.Verdict{Kind: expr.VerdictDrop}}
	randomLoss := matchPackets(r.Loss)
	switch {
	case r.Drop:
		emit(b.chain(r.Dir, ""), drop)
		return nil
	case r.Loss > 0 && r.Conns > 0:
		emit(b.chain(r.Dir, ""), matchConnections(r.Conns), randomLoss, drop)
	case r.Loss > 0:
		emit(b.chain(r.Dir, ""), randomLoss, drop)
	}
	if r.DelayMax > 0 {
		emit(b.chain(r.Dir, r.ID), []expr.Any{b.queueExpr(queues[delay{r.ID, r.DelayMin, r.DelayMax}].number)})
	}
	return nil
}

// matchPackets returns expressions that match a random fraction of the packets. The random number
// comes from meta, which is part of nf_tables itself. numgen is an option that LinuxKit omits.
func matchPackets(fraction float64) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyPRANDOM, Register: 1},
		&expr.Cmp{Op: expr.CmpOpLte, Register: 1, Data: binary.BigEndian.AppendUint32(nil, uint32(fraction*math.MaxUint32))},
	}
}

// matchConnections returns expressions that match all packets of a fraction of the connections.
func matchConnections(fraction float64) []expr.Any {
	const buckets = 1_000_000
	return []expr.Any{
		&expr.Hash{DestRegister: 1, Modulus: buckets, Type: expr.HashTypeSym},
		// Convert the number to network byte order, because the comparison is bytewise.
		&expr.Byteorder{SourceRegister: 1, DestRegister: 1, Op: expr.ByteorderHton, Len: 4, Size: 4},
		&expr.Cmp{Op: expr.CmpOpLt, Register: 1, Data: binary.BigEndian.AppendUint32(nil, uint32(fraction*buckets))},
	}
}

// queueExpr returns the expression that sends a packet to a netfilter queue. If no process reads
// the queue, the packet bypasses it instead of being dropped.
func (b *tableBuilder) queueExpr(number uint16) expr.Any {
	if b.kind == nftQueue {
		return &expr.Queue{Num: number, Total: 1, Flag: expr.QueueFlagBypass}
	}
	// struct xt_NFQ_info_v3 {queuenum, queues_total, flags u16}, padded to 8 bytes; flag 1 is
	// bypass.
	info := make(xt.Unknown, 8)
	binary.NativeEndian.PutUint16(info[0:], number)
	binary.NativeEndian.PutUint16(info[2:], 1)
	binary.NativeEndian.PutUint16(info[4:], 1)
	return &expr.Target{Name: "NFQUEUE", Rev: 3, Info: &info}
}

// readDropCounters sums the drop counters of the current rules by ID. The result is empty if the
// table does not exist.
func readDropCounters(ns int) (map[string]Counts, error) {
	counts := make(map[string]Counts)
	conn, err := nftables.New(nftables.WithNetNSFd(ns))
	if err != nil {
		return nil, fmt.Errorf("read nftables counters: %w", err)
	}
	chains, err := conn.ListChainsOfTableFamily(nftables.TableFamilyIPv4)
	if err != nil {
		return nil, fmt.Errorf("read nftables counters: list chains: %w", err)
	}
	for _, chain := range chains {
		if chain.Table.Name != tableName {
			continue
		}
		chain.Table.Family = nftables.TableFamilyIPv4
		rules, err := conn.GetRules(chain.Table, chain)
		if err != nil {
			return nil, fmt.Errorf("read nftables counters: chain %s: %w", chain.Name, err)
		}
		for _, r := range rules {
			for _, e := range r.Exprs {
				if counter, ok := e.(*expr.Counter); ok {
					c := counts[string(r.UserData)]
					c.Dropped += int64(counter.Packets)
					counts[string(r.UserData)] = c
				}
			}
		}
	}
	return counts, nil
}

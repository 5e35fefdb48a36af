package redis

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// promise follows https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/,
// .../replication/ and https://redis.io/commands/wait. Replicas copy whatever their master comes
// back with. So a write is as safe as the master's own copy, however many replicas have it.
func promise(c target.Config) (contract.Promise, error) {
	wait, synced := number(c.Options, optWait), number(c.Options, optWaitAOF)
	rules := []contract.Rule{forced, wiped, unreadable}
	switch {
	case c.Options[optAppendOnly] == "yes" && c.Options[optFsync] == always:
	case synced > 0: // others can read a write before it is synced
		rules = append(rules, crashed(c, checker.RolledBackRead))
	default:
		rules = append(rules, crashed(c, checker.LostWrite))
	}
	return contract.Promise{
		Groups: 1, Copies: int(max(wait+1, synced)), Permitted: contract.All(rules...),
		Promoted:    true,
		Resends:     true, // when an LREM is lost, its message comes out again
		LinearReads: func(contract.Facts) bool { return true },
		TwoLeaders:  func(f contract.Facts) []contract.Span { return f.PromoteSpans(unsafe) },
		Unsafe:      func(contract.Facts, int) bool { return true }, // only a master that runs can be fenced
	}, nil
}

func unsafe(p *contract.Promotion) bool { return !p.Safe }

// forced is from WAIT: a failover is "a best-effort attempt so it is possible to still lose a write
// synchronously replicated to multiple" replicas.
func forced(f contract.Facts) []contract.Permit {
	return contract.Permits(checker.LostWrite, "a replica was promoted that may have lacked it", f.PromoteSpans(unsafe))
}

// wiped is the section "Safety of replication when master has persistence turned off".
func wiped(f contract.Facts) []contract.Permit {
	return contract.Permits(checker.LostWrite, "the master's disk lost it, and replicas copy their master", f.DamageSpans(func(d *contract.Damage) bool {
		return (d.Led || d.Harm == histories.HarmBits && f.LedLater(d)) && contract.Flushed.Destroys(d)
	}))
}

// crashed returns the rule of a master that answers before it has synced. A power loss takes the
// last writes. So does the end of the process: without an append-only file, and with
// appendfsync=everysec, which puts writes off while a sync is under way (src/aof.c).
func crashed(c target.Config, class checker.Class) contract.Rule {
	return func(f contract.Facts) []contract.Permit {
		spans := f.DamageSpans(func(d *contract.Damage) bool { return d.Led && d.Harm == histories.HarmUnsynced })
		masters := []string{string(target.NodeName(1))}
		for _, p := range f.Promotions {
			masters = append(masters, p.Leader)
		}
		written := c.Options[optAppendOnly] == "yes" && c.Options[optFsync] != everySecond
		for i, span := range f.StrikeSpans() {
			if s := &f.Strikes[i]; !written && !s.Spares && slices.ContainsFunc(s.Nodes, func(n string) bool { return slices.Contains(masters, n) }) {
				spans = append(spans, span)
			}
		}
		return contract.Permits(class, "the master came back without its last writes, and replicas copy their master", spans)
	}
}

// unreadable is the section "What should I do if my AOF gets corrupted?". Redis does not start with
// a damaged file until somebody repairs it, and the file has no checksums. A power loss can leave a
// hole in its unsynced end.
func unreadable(f contract.Facts) []contract.Permit {
	flipped := func(d *contract.Damage) bool { return d.Harm == histories.HarmBits }
	torn := func(d *contract.Damage) bool { return flipped(d) || d.Harm == histories.HarmUnsynced }
	needed := func(d *contract.Damage) bool { return d.Led || f.LedLater(d) }
	const why = "a file of Redis was damaged, and it has no checksums"
	after := f.Stalls(flipped, contract.Excuse{Lasts: true}, flipped)
	return slices.Concat(
		contract.Permits(checker.Stall, "Redis does not start with a damaged append-only file", f.Stalls(torn, contract.Excuse{Lasts: true}, needed)),
		contract.Permits(checker.Phantom, why, after),
	)
}

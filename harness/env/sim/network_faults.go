package sim

import (
	"cmp"
	"context"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/simulation/netsim"
)

// Granularity implements harness.Network. Each client has its own simulated host.
func (c *Cluster) Granularity() harness.Granularity {
	return harness.Granularity{Clients: true, Conns: true}
}

// Shape injects a network fault that drops or delays traffic. The returned function heals it, and
// reports the number of affected TCP segments. It implements harness.Network.
func (c *Cluster) Shape(_ context.Context, rules []harness.Rule) (harness.Undo, error) {
	netRules := make([]netsim.Rule, len(rules))
	for i, r := range rules {
		from, fromErr := c.hostOf(r.From)
		to, toErr := c.hostOf(r.To)
		if err := cmp.Or(fromErr, toErr); err != nil {
			return nil, err
		}
		netRules[i] = netsim.Rule{
			From:     from,
			To:       to,
			Drop:     r.Drop,
			Loss:     r.Loss,
			Conns:    r.Conns,
			DelayMin: r.DelayMin,
			DelayMax: r.DelayMax,
		}
	}
	undo := c.net.Shape(netRules)
	return func(context.Context) (harness.Effect, error) {
		counts := undo()
		e := harness.Effect{Count: counts.Dropped + counts.Delayed}
		var parts []string
		if counts.Dropped > 0 {
			parts = append(parts, text.Count(counts.Dropped, "segment")+" dropped")
		}
		if counts.Delayed > 0 {
			parts = append(parts, text.Count(counts.Delayed, "segment")+" delayed")
		}
		e.Text = strings.Join(parts, ", ")
		return e, nil
	}, nil
}

// Intercepts implements harness.Interceptor. It returns the message types that rules can match.
func (c *Cluster) Intercepts() []string { return c.system.Sim.Messages }

// Intercept implements harness.Interceptor. It holds back or drops the messages that match the
// rules.
func (c *Cluster) Intercept(_ context.Context, rules []harness.MessageRule) (harness.Undo, error) {
	netRules := make([]netsim.MessageRule, len(rules))
	for i, r := range rules {
		netRules[i] = netsim.MessageRule{From: string(r.From), To: string(r.To), Kind: r.Kind, Drop: r.Drop}
		// Transaction marker and verification requests are retried. A delayed original is most
		// dangerous when it arrives after its retry.
		netRules[i].FirstConn = !r.Drop && (r.Kind == harness.KindMarker || r.Kind == harness.KindVerify)
		// KindRare matches infrequent messages of any type (see rare_steps.go), in both directions.
		if r.Kind == harness.KindRare {
			netRules = append(netRules, netsim.MessageRule{From: string(r.To), To: string(r.From), Kind: r.Kind, Drop: r.Drop})
		}
	}
	undo := c.net.Intercept(netRules)
	return func(context.Context) (harness.Effect, error) {
		counts := undo()
		e := harness.Effect{Count: counts.Held + counts.Dropped}
		if counts.Held > 0 {
			e.Text = text.Count(counts.Held, "message") + " held back"
		}
		if counts.Dropped > 0 {
			e.Text = text.Count(counts.Dropped, "message") + " dropped, with its connection"
		}
		return e, nil
	}, nil
}

func (c *Cluster) hostOf(e harness.Endpoint) (string, error) {
	if e == (harness.Endpoint{Process: harness.EveryClient}) {
		return clientHostPrefix + netsim.AnyNumber, nil
	}
	if e.Node == "" {
		return clientHost(e.Process), nil
	}
	_, err := c.machine(e.Node)
	return string(e.Node), err
}

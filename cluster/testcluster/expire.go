package testcluster

import (
	"context"
	"fmt"
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/kafkaproxy"
)

// This file does at once what the brokers would do after a client's timeouts.

// ExpireSessions removes the disconnected members from their groups, or all members.
func (c *Cluster) ExpireSessions(ctx context.Context, all bool) error {
	for _, m := range c.Members() {
		if m.Connected && !all {
			continue
		}
		leave := &kmsg.LeaveGroupRequest{Version: 3, Group: m.Group, Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.ID}}}
		if err := c.askCoordinator(ctx, "coordinator:"+m.Group, leave); err != nil {
			return fmt.Errorf("expire the session of %s: %w", shortened(m.ID), err)
		}
		c.ledger.mu.Lock()
		delete(c.ledger.members, memberKey{m.Group, m.ID})
		c.ledger.mu.Unlock()
	}
	return nil
}

// ExpireTransactions aborts the ongoing transactions of disconnected producers, or of all producers.
func (c *Cluster) ExpireTransactions(ctx context.Context, all bool) error {
	l := c.ledger
	l.mu.Lock()
	expired := maps.Clone(l.current)
	maps.DeleteFunc(expired, func(_ incarnation, t *transaction) bool {
		conn, tracked := l.txnConnections[t.id]
		return t.told != txnOpen || t.fenced || !tracked || l.connections[conn] && !all
	})
	l.mu.Unlock()
	for _, t := range expired {
		// Like a timeout, version 5 bumps the epoch. It is rejected once the producer has a successor.
		abort := &kmsg.EndTxnRequest{Version: 5, TransactionalID: t.id, ProducerID: t.producer, ProducerEpoch: t.epoch}
		if err := c.askCoordinator(ctx, "txn-coordinator:"+t.id, abort); err != nil {
			return fmt.Errorf("expire the transaction of %s: %w", shortened(t.id), err)
		}
		l.mu.Lock()
		t.fenced = true
		l.mu.Unlock()
	}
	return nil
}

// askCoordinator retries a request until the response has no retriable error. role is as for Find.
func (c *Cluster) askCoordinator(ctx context.Context, role string, req kmsg.Request) error {
	return until(ctx, func() error {
		node, err := c.one(ctx, role)
		if err != nil {
			return err
		}
		resp, err := ask[kmsg.Response](ctx, c, harness.NodeID(node), req)
		if err != nil {
			return err
		}
		if err := kerr.ErrorForCode(kafkaproxy.ErrorCode(resp)); kerr.IsRetriable(err) {
			return err
		}
		return nil
	})
}

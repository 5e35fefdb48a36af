// Package artemis connects assay to a replicated pair of ActiveMQ Artemis brokers, over AMQP 1.0.
package artemis

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"net/http"

	"github.com/Azure/go-amqp"

	"github.com/assay-project/assay/systems"
)

// Catalog has the protocol that artemis.yaml names.
var Catalog = systems.CatalogWith("amqp1", systems.WithQueue(connect), systems.WithStatus(connectJolokia))

const queue = "assay"

type conn struct {
	session  *amqp.Session
	sender   *amqp.Sender
	receiver *amqp.Receiver
	last     *amqp.Message
}

func connect(ctx context.Context, addr string, dial systems.DialFunc) (*conn, error) {
	socket, err := dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	client, err := amqp.NewConn(ctx, socket, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
	if err != nil {
		return nil, err
	}
	session, err := client.NewSession(ctx, nil)
	return &conn{session: session}, err
}

func (c *conn) Publish(ctx context.Context, payload string) (err error) {
	if c.sender == nil {
		if c.sender, err = c.session.NewSender(ctx, queue, nil); err != nil {
			return err
		}
	}
	return c.sender.Send(ctx, &amqp.Message{Header: &amqp.MessageHeader{Durable: true}, Data: [][]byte{[]byte(payload)}}, nil)
}

func (c *conn) Receive(ctx context.Context) (_ string, err error) {
	if c.receiver == nil {
		if c.receiver, err = c.session.NewReceiver(ctx, queue, nil); err != nil {
			return "", err
		}
	}
	if c.last, err = c.receiver.Receive(ctx, nil); err != nil {
		return "", err
	}
	return string(c.last.GetData()), nil
}

// Ack is never confirmed, because Artemis does not respond to a disposition.
func (c *conn) Ack(ctx context.Context) (bool, error) {
	return false, c.receiver.AcceptMessage(ctx, c.last)
}

// jolokia reads a broker's JMX attributes over HTTP.
type jolokia struct {
	url    string
	client *http.Client
}

func connectJolokia(ctx context.Context, _ string, dial systems.DialFunc) (jolokia, error) {
	node := systems.NodeOf(ctx)
	url := fmt.Sprintf(`http://%s:%d/jolokia/read/org.apache.activemq.artemis:broker=!"broker!"/Active,ReplicaSync`, node.Host, node.Ports["jolokia"])
	return jolokia{url, &http.Client{Transport: &http.Transport{DialContext: dial}}}, nil
}

// Status has no log position to report, so Applied is 1 on the primary and on a synchronized backup.
func (j jolokia) Status(context.Context) (status systems.Status, err error) {
	resp, err := j.client.Get(j.url)
	if err != nil {
		return status, err
	}
	defer resp.Body.Close()
	var read struct {
		Value struct{ Active, ReplicaSync bool } `json:"value"`
	}
	err = json.UnmarshalRead(resp.Body, &read)
	if status.Leader = read.Value.Active; status.Leader || read.Value.ReplicaSync {
		status.Applied = 1
	}
	return status, err
}

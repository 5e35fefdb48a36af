// Package mosquitto connects assay to Mosquitto. The queue is a persistent MQTT 5 session with a
// subscription at QoS 1.
package mosquitto

import (
	"context"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"

	"github.com/assay-project/assay/systems"
)

// Catalog has the protocol that mosquitto.yaml names.
var Catalog = systems.CatalogWith("mqtt", systems.WithQueue(connect))

const topic = "assay"

// conn sends CONNECT in its first call, because only a consumer has a session.
type conn struct {
	client     *paho.Client
	canPublish bool
	messages   chan *paho.Publish
	last       *paho.Publish
}

func connect(ctx context.Context, addr string, dial systems.DialFunc) (*conn, error) {
	socket, err := dial(ctx, "tcp", addr)
	config := paho.ClientConfig{Conn: packets.NewThreadSafeConn(socket), EnableManualAcknowledgment: true, SendAcksInterval: time.Millisecond}
	return &conn{client: paho.NewClient(config)}, err
}

func (c *conn) Publish(ctx context.Context, payload string) error {
	if !c.canPublish {
		if _, err := c.client.Connect(ctx, &paho.Connect{CleanStart: true}); err != nil {
			return err
		}
		c.canPublish = true
	}
	ack, err := c.client.Publish(ctx, &paho.Publish{Topic: topic, QoS: 1, Payload: []byte(payload)})
	if err == nil && ack.ReasonCode == packets.PubackNoMatchingSubscribers { // a crash has destroyed the session
		return systems.ErrNotApplied
	}
	return err
}

func (c *conn) Receive(ctx context.Context) (string, error) {
	if c.messages == nil {
		c.messages = make(chan *paho.Publish, 1<<16) // each unacknowledged message has a 16-bit ID
		c.client.AddOnPublishReceived(func(r paho.PublishReceived) (bool, error) {
			c.messages <- r.Packet
			return true, nil
		})
		session := &paho.ConnectProperties{SessionExpiryInterval: new(uint32(24 * 60 * 60))}
		if _, err := c.client.Connect(ctx, &paho.Connect{ClientID: "consumer", Properties: session}); err != nil {
			return "", err
		}
		if _, err := c.client.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: topic, QoS: 1}}}); err != nil {
			return "", err
		}
	}
	select {
	case c.last = <-c.messages:
		return string(c.last.Payload), nil
	case <-c.client.Done():
		return "", paho.ErrConnectionLost
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// Ack is never confirmed, because a PUBACK has no response.
func (c *conn) Ack(context.Context) (bool, error) { return false, c.client.Ack(c.last) }

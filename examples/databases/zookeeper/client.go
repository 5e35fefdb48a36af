// Package zookeeper connects assay to ZooKeeper, with a znode for each register.
package zookeeper

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"regexp"
	"strconv"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/assay-project/assay/systems"
)

// Catalog has the protocol that zookeeper.yaml names.
var Catalog = systems.CatalogWith("zookeeper", systems.WithRegister(connect), systems.WithStatus(connectAdmin))

type conn struct {
	session  *zk.Conn
	usesSync bool
}

func connect(ctx context.Context, addr string, dial systems.DialFunc) (conn, error) {
	dialer := func(network, addr string, _ time.Duration) (net.Conn, error) {
		return dial(context.WithoutCancel(ctx), network, addr)
	}
	session, _, err := zk.Connect([]string{addr}, 10*time.Second, zk.WithDialer(dialer), zk.WithLogger(log.New(io.Discard, "", 0)))
	return conn{session, systems.NodeOf(ctx).Options["reads"] != "linearizable"}, err
}

func (c conn) Close() error {
	c.session.Close()
	return nil
}

// catchUp precedes a read, because a node may be stale. Only a write makes the read linearizable. A
// sync is no quorum operation, so a deposed leader still answers it.
func (c conn) catchUp() (err error) {
	if c.usesSync {
		_, err = c.session.Sync("/")
	} else {
		_, err = c.session.Set("/", nil, -1)
	}
	return err
}

func (c conn) Get(_ context.Context, key string) (string, error) {
	if err := c.catchUp(); err != nil {
		return "", err
	}
	value, _, err := c.session.Get("/" + key)
	if errors.Is(err, zk.ErrNoNode) {
		return "", nil
	}
	return string(value), err
}

func (c conn) Put(_ context.Context, key, value string) error {
	_, err := c.session.Set("/"+key, []byte(value), -1)
	if errors.Is(err, zk.ErrNoNode) {
		_, err = c.session.Create("/"+key, []byte(value), 0, zk.WorldACL(zk.PermAll))
	}
	return err
}

// admin is a connection for one four-letter command.
type admin struct{ socket net.Conn }

func connectAdmin(ctx context.Context, addr string, dial systems.DialFunc) (admin, error) {
	socket, err := dial(ctx, "tcp", addr)
	return admin{socket}, err
}

var statusLines = regexp.MustCompile(`Zxid: 0x(\w+)\nMode: (\w+)`)

func (a admin) Status(context.Context) (systems.Status, error) {
	_, writeErr := io.WriteString(a.socket, "srvr")
	response, readErr := io.ReadAll(a.socket)
	match := statusLines.FindSubmatch(response)
	if match == nil {
		return systems.Status{}, errors.Join(fmt.Errorf("srvr: %q", response), writeErr, readErr)
	}
	zxid, err := strconv.ParseInt(string(match[1]), 16, 64)
	if uint32(zxid) == 0 { // a new epoch has no transaction yet, so followers cannot reach this zxid
		zxid = 0
	}
	return systems.Status{Leader: string(match[2]) == "leader", Applied: zxid}, err
}

// The client of RocketMQ.

package main

import (
	"encoding/binary"
	"fmt"
	"net"
	"slices"

	"github.com/assay-project/assay/harness/target/rocketmq/remoting"
)

func rocketProtocol() protocol { return protocol{produce: rocketSending, consume: rocketPulling} }

// call sends a request, and returns the body of its answer.
func (c *framed) call(request []byte) ([]byte, error) {
	if _, err := c.Write(request); err != nil {
		return nil, err
	}
	response, err := remoting.Read(c, &c.buf)
	if err != nil {
		return nil, err
	}
	if response.Code != 0 { // also "stored, but a slave or the disk was too late"
		return nil, fmt.Errorf("code %d: %s", response.Code, response.Remark)
	}
	return response.Body, nil
}

// rocketSending is protocol.produce. Several records are one batch.
func rocketSending(conn net.Conn, topic string, records int) (step, error) {
	body := make([]byte, recordSize)
	request := remoting.Send(topic, 0, body).Frame()
	if records > 1 {
		request = remoting.SendBatch(topic, 0, slices.Repeat([][]byte{body}, records)).Frame()
	}
	c := framed{Conn: conn}
	return func() (int, error) {
		_, err := c.call(request)
		return records, err
	}, nil
}

// rocketPulling is protocol.consume. It reads the sizes of the messages only.
func rocketPulling(conn net.Conn, topic string, records int) (step, error) {
	c, offset := framed{Conn: conn}, 0
	return func() (got int, err error) {
		body, err := c.call(remoting.Pull(topic, 0, int64(offset), 1000).Frame())
		for ; len(body) >= 4; got++ {
			size := int(binary.BigEndian.Uint32(body))
			if size < recordSize || size > len(body) {
				return 0, fmt.Errorf("pull: a message of %d bytes", size)
			}
			body = body[size:]
		}
		if offset += got; offset >= records {
			offset = 0
		}
		return got, err
	}, nil
}

// The client of RocketMQ. harness/target/rocketmq explains the protocol.

package main

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"
)

const rocketPull, rocketSend, rocketSendBatch = 11, 310, 320

func rocketProtocol() protocol { return protocol{produce: rocketSending, consume: rocketPulling} }

// rocketFrame returns a request.
func rocketFrame(code int, fields map[string]string, body []byte) []byte {
	head, _ := json.Marshal(map[string]any{"code": code, "language": "GO", "version": 401, "opaque": 1, "extFields": fields}) // plain values
	frame := binary.BigEndian.AppendUint32(nil, uint32(4+len(head)+len(body)))
	return slices.Concat(binary.BigEndian.AppendUint32(frame, uint32(len(head))), head, body)
}

// call sends a request, and returns the body of its answer.
func (c *framed) call(request []byte) ([]byte, error) {
	if _, err := c.Write(request); err != nil {
		return nil, err
	}
	answer, err := c.read()
	if err != nil {
		return nil, err
	}
	end := 4 + int(binary.BigEndian.Uint32(answer))
	if end > len(answer) {
		return nil, errors.New("an answer has no header in JSON")
	}
	var head struct {
		Code   int
		Remark string
	}
	if err := json.Unmarshal(answer[4:end], &head); err != nil {
		return nil, err
	}
	if head.Code != 0 { // also "stored, but a slave or the disk was too late"
		return nil, fmt.Errorf("code %d: %s", head.Code, head.Remark)
	}
	return answer[end:], nil
}

// rocketSending is protocol.produce. Several records are one batch.
func rocketSending(conn net.Conn, topic string, records int) (step, error) {
	code, body := rocketSend, make([]byte, recordSize)
	if records > 1 {
		// size | magic, CRC, flag | size of body | body | size of properties
		one := append(binary.BigEndian.AppendUint32(nil, 22+recordSize), make([]byte, 12)...)
		one = slices.Concat(binary.BigEndian.AppendUint32(one, recordSize), body, []byte{0, 0})
		code, body = rocketSendBatch, slices.Repeat(one, records)
	}
	request := rocketFrame(code, map[string]string{
		"a": "bench", "b": topic, "c": topic, "d": "1", "e": "0", "f": "0", "g": strconv.FormatInt(time.Now().UnixMilli(), 10),
		"h": "0", "i": "WAIT\x01true\x02", "j": "0", "k": "false", "m": strconv.FormatBool(records > 1),
	}, body)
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
		body, err := c.call(rocketFrame(rocketPull, map[string]string{
			"consumerGroup": "TOOLS_CONSUMER", "topic": topic, "queueId": "0", "queueOffset": strconv.Itoa(offset), "maxMsgNums": "1000",
			"sysFlag": "4", "subscription": "*", "subVersion": "0", "expressionType": "TAG", "commitOffset": "0", "suspendTimeoutMillis": "0",
		}, nil))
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

package rocketmq

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"net"
	"strconv"

	"github.com/assay-project/assay/histories"
)

// This file encodes and decodes messages, as MessageDecoder.java does.

// foreign is the value of a message that is damaged, or that no client of assay has sent.
const foreign = -2

// bodyOf returns the body of a message: its value in decimal, padded with spaces to size bytes.
func bodyOf(value, size int64) []byte {
	body := strconv.AppendInt(nil, value, 10)
	return append(body, bytes.Repeat([]byte{' '}, max(0, int(size)-len(body)))...)
}

// Places in a stored message:
//
//	size (4) | magic (4) | CRC of body (4) | queue, flag (8) | offset (8) | position (8) |
//	system flags (4) | time, address of sender (16) | time, address of broker (16) |
//	retries, transaction (12) | size of body (4) | body | topic | properties
const (
	atMagic    = 4
	atCRC      = 8
	atOffset   = 20
	atPosition = 28
	atFlags    = 36
	atSent     = 40
	atBroker   = 64 // with a sender of IPv4
	atBodySize = 84 // with two addresses of IPv4

	magicV1, magicV2       = 0xdaa320a7, 0xdaa320ab // V2 is for long names of topics
	senderIPv6, brokerIPv6 = 1 << 4, 1 << 5
	moreForIPv6            = 12
)

// decode returns the messages in the body of a pull of the offsets from to next. A message that
// names another offset, or bytes that are none, count for the place where a consumer gets them.
// Nothing after such bytes can be told apart.
func decode(p []byte, from, next int64) (all []histories.Message) {
	for len(p) > 0 {
		m := histories.Message{Offset: from, Value: foreign}
		body, size := first(p)
		if size == 0 {
			return append(all, m)
		}
		if own := int64(binary.BigEndian.Uint64(p[atOffset:])); own > from && own < next {
			m.Offset = own
		}
		if value, err := strconv.ParseInt(string(bytes.TrimRight(body, " ")), 10, 64); err == nil {
			m.Value = value
		}
		all, p, from = append(all, m), p[size:], m.Offset+1
	}
	return all
}

// origin says where and when a message entered the log.
type origin struct {
	offset, position int64  // in its queue, and in the commit log
	sent             int64  // ms since 1970, by the producer's clock
	broker           net.IP // the master that stored it
}

// originOf returns the origin of the message at the start of p, if that is intact.
func originOf(p []byte) (origin, bool) {
	if _, size := first(p); size == 0 {
		return origin{}, false
	}
	flags, host, length := binary.BigEndian.Uint32(p[atFlags:]), p[atBroker:], net.IPv4len
	if flags&senderIPv6 != 0 {
		host = host[moreForIPv6:]
	}
	if flags&brokerIPv6 != 0 {
		length = net.IPv6len
	}
	field := func(at int) int64 { return int64(binary.BigEndian.Uint64(p[at:])) }
	return origin{offset: field(atOffset), position: field(atPosition), sent: field(atSent), broker: host[:length]}, true
}

// first returns the body and the size of the message at the start of p; 0 if there is none, or its
// checksum is wrong.
func first(p []byte) (body []byte, size int) {
	be := binary.BigEndian
	if len(p) < atBodySize || be.Uint32(p) < atBodySize || int64(be.Uint32(p)) > int64(len(p)) {
		return nil, 0
	}
	m, at := p[:be.Uint32(p)], atBodySize
	for _, flag := range []uint32{senderIPv6, brokerIPv6} {
		if be.Uint32(m[atFlags:])&flag != 0 {
			at += moreForIPv6
		}
	}
	magic := be.Uint32(m[atMagic:])
	if magic != magicV1 && magic != magicV2 || at+4 > len(m) || int64(be.Uint32(m[at:])) > int64(len(m)-at-4) {
		return nil, 0
	}
	body = m[at+4:][:be.Uint32(m[at:])]
	if crc32.ChecksumIEEE(body)&0x7fffffff != be.Uint32(m[atCRC:]) {
		return nil, 0
	}
	return body, len(m)
}

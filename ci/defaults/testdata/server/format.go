package main

// The log file is a sequence of records:
//
//	length of the body (4 bytes) | CRC-32 of the body (4 bytes) | body
//
// The body is an entry in JSON. A record replaces the earlier ones from its entry's index on, so
// a truncation of the Raft log needs no write of its own.

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
)

const (
	headerSize = 8
	pageSize   = 4096
)

// newCipher returns the cipher of -encrypted. Its key is no secret.
func newCipher() (cipher.AEAD, error) {
	block, err := aes.NewCipher(make([]byte, 16))
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// encode appends the records of a batch to data.
func (w *wal) encode(data []byte, batch []*entry) ([]byte, error) {
	isAligned := *aligned || *retriesSync || *rejectsTorn
	for i, e := range batch {
		body, err := json.Marshal(e)
		if err != nil {
			return nil, err
		}
		if isAligned && i == len(batch)-1 {
			end := len(data) + headerSize + len(body)
			body = append(body, bytes.Repeat([]byte(" "), pageSize-end%pageSize)...)
		}
		if *encrypted {
			body = w.cipher.Seal(nil, nil, body, nil)
		}
		data = binary.BigEndian.AppendUint32(data, uint32(len(body)))
		data = binary.BigEndian.AppendUint32(data, crc32.ChecksumIEEE(body))
		data = append(data, body...)
	}
	return data, nil
}

// decode returns the Raft log in the records before the first torn one, and their size.
func (w *wal) decode(data []byte) (entries []*entry, size int, err error) {
	entries = []*entry{{}}
	for {
		body := firstBody(data[size:])
		if body == nil {
			return entries, size, nil
		}
		size += headerSize + len(body)
		if *encrypted {
			if body, err = w.cipher.Open(nil, nil, body, nil); err != nil {
				return nil, 0, err
			}
		}
		e := new(entry)
		if err := json.Unmarshal(body, e); err != nil {
			return nil, 0, err
		}
		if e.Index < 1 || e.Index > len(entries) {
			return nil, 0, fmt.Errorf("entry %d follows entry %d", e.Index, len(entries)-1)
		}
		entries = append(entries[:e.Index], e)
	}
}

// firstBody returns the body of the first record, or nil unless that record is intact.
func firstBody(data []byte) []byte {
	if len(data) < headerSize {
		return nil
	}
	end := headerSize + int(binary.BigEndian.Uint32(data))
	isUnwritten := end == headerSize
	isTorn := end > len(data) || *dropsLast && end == len(data)
	if isUnwritten || isTorn || crc32.ChecksumIEEE(data[headerSize:end]) != binary.BigEndian.Uint32(data[4:]) {
		return nil
	}
	return data[headerSize:end]
}

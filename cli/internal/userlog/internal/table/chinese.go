package table

import (
	"bytes"
	"encoding/binary"
	"strings"
	"unicode/utf8"
)

// This file reads Chinese logs, which have full-width punctuation and no spaces between words.

const widePunctuation = "，；、。！：（）【】｜\u3000"

// chineseLabels maps labels to their English names. A label is listed before any label that is its
// prefix.
var chineseLabels = [...][2]string{
	{"消息ID", "msgId"}, {"消息Id", "msgId"}, {"消息id", "msgId"}, {"消息编号", "msgId"},
	{"订单号", "orderId"}, {"订单ID", "orderId"}, {"订单Id", "orderId"}, {"订单id", "orderId"}, {"订单编号", "orderId"},
	{"主题", "topic"}, {"分区号", "partition"}, {"分区", "partition"}, {"队列ID", "queueId"},
	{"偏移量", "offset"}, {"位点", "offset"}, {"消费者组", "group"}, {"消费组", "group"},
	{"消息内容", "body"}, {"消息体", "body"}, {"内容", "body"}, {"发送状态", "sendStatus"}, {"时间", "time"},
}

// translateLabel returns the English name of a Chinese label, and any other label unchanged.
func translateLabel(label string) string {
	for _, pair := range chineseLabels {
		if pair[0] == label {
			return pair[1]
		}
	}
	return label
}

// mentionsMessages reports whether a text has a Chinese word for sending or receiving.
func mentionsMessages(text []byte) bool {
	return containsAny(text, "发送", "投递", "发布", "收到", "接收", "消费")
}

// normalizeChinese rewrites "发送成功，订单号：5" as "发送成功 orderId=5". Payloads
// stay unchanged, because they are compared with the other file's.
func normalizeChinese(line []byte) []byte {
	sentence := mentionsMessages(line) || hasWidePunctuationAfterID(line)
	out, payload := make([]byte, 0, len(line)+16), !sentence
	inValue := false
	for len(line) > 0 && !startsPayload(line[0], out) {
		r, size := utf8.DecodeRune(line)
		before, _ := utf8.DecodeLastRune(out)
		boundary := before >= utf8.RuneSelf || !isNameByte(byte(before))
		separated := strings.ContainsRune(widePunctuation, before) || sentence && (before == ',' || before == ' ' || before == '\t')
		if separated || boundary && !payload && !inValue {
			if name, rest := cutWideLabel(line); name != "" {
				out = append(append(append(bytes.TrimRight(out, widePunctuation+", "), ' '), name...), '=')
				line, payload, inValue = rest, isFreeTextName(name), true
				continue
			}
		}
		switch {
		case isQuoted(line) && r != 'b':
			size = 2 + bytes.IndexByte(line[1:], line[0])
			out = append(out, line[:size]...)
		case !payload && before == '=' && r == '【':
		case !payload && strings.ContainsRune(widePunctuation, r),
			!payload && (r == ':' || r == ',') && (before >= utf8.RuneSelf || len(line) > 1 && line[1] >= utf8.RuneSelf):
			out = append(out, ' ')
		case !payload && !boundary && mentionsMessages(line[:min(len(line), len("发送"))]),
			!payload && !inValue && before >= utf8.RuneSelf && line[0]|' '-'a' < 26:
			out = append(append(out, ' '), line[:size]...)
		default:
			out = append(out, line[:size]...)
		}
		line, inValue = line[size:], inValue && !bytes.HasSuffix(out, []byte(" "))
	}
	return trim(append(out, line...))
}

// startsPayload reports whether a byte of a text line begins a payload: JSON, or whatever follows a
// labelled value and a tab. An earlier tab separates the parts of a log line's prefix.
func startsPayload(b byte, before []byte) bool {
	return b == '{' || b == '\t' && bytes.IndexByte(before, '=') >= 0
}

// WithoutPayload returns the part of a text line that is searched for Chinese words.
func WithoutPayload(line []byte) []byte {
	for i, b := range line {
		if startsPayload(b, line[:i]) {
			return line[:i]
		}
	}
	return line
}

// hasWidePunctuationAfterID reports whether full-width punctuation directly follows a labelled id.
func hasWidePunctuationAfterID(line []byte) bool {
	return bytes.ContainsAny(fieldValue(line, "Id=", "id=", "ID="), widePunctuation)
}

// cutWideLabel splits off a label with its colon or equals sign. name is empty if there is none.
func cutWideLabel(line []byte) (name string, rest []byte) {
	end := 0
	for end < len(line) && line[0]|' '-'a' < 26 && isNameByte(line[end]) {
		end++
	}
	for i := 0; end == 0 && i < len(chineseLabels); i++ {
		if hasPrefix(line, chineseLabels[i][0]) {
			end = len(chineseLabels[i][0])
		}
	}
	sign, size := utf8.DecodeRune(line[end:])
	rest = bytes.TrimLeft(line[end+size:], " ")
	if end == 0 || !strings.ContainsRune("=:＝：", sign) || line[end-1]-'0' < 10 ||
		sign == ':' && mentionsMessages(rest[:min(len(rest), len("消息发送"))]) { // a logger's name
		return "", nil
	}
	return translateLabel(string(line[:end])), rest
}

// hasWideChars reports whether a line has a Chinese character or full-width punctuation.
func hasWideChars(line []byte) bool {
	for len(line) >= 8 && binary.LittleEndian.Uint64(line)&0x8080808080808080 == 0 { // ASCII
		line = line[8:]
	}
	for _, c := range line {
		if c >= 0xe3 && c <= 0xef {
			return true
		}
	}
	return false
}

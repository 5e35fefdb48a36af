package userlog

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/simplifiedchinese"
	"golang.org/x/text/encoding/unicode"

	"github.com/assay-project/assay/internal/files/textfile"
)

func encode(t *testing.T, enc encoding.Encoding, text string) string {
	text, err := enc.NewEncoder().String(text)
	require.NoError(t, err)
	return text
}

func numbered(prefix string, n int) (ids []string) {
	for i := range n {
		ids = append(ids, fmt.Sprint(prefix, i))
	}
	return ids
}

func TestLogsInOtherEncodingsNeedTheFlag(t *testing.T) {
	gbk, western := simplifiedchinese.GBK, charmap.Windows1252
	umlauts := numbered("ääää-", 9000)
	chineseLast := append(numbered("order-", 9000), numbered("订单-", 10)...)
	chineseFirst := slices.Clone(chineseLast)
	slices.Reverse(chineseFirst)
	for name, c := range map[string]struct {
		sent, read []string
		opts       Options
		findings   []string
		err        string // without the flag
	}{
		"one of two ids that differ in one byte is lost": {
			slices.Concat(umlauts, []string{"ä-1", "ö-1", "z-1"}), slices.Concat(umlauts, []string{"ä-1", "z-1"}),
			Options{Encoding: western}, []string{"lost ö-1"}, `sent: line 2: the id "\xe4\xe4\xe4\xe4-0"`,
		},
		"GBK after the sample": {chineseLast, chineseLast, Options{ReadEncoding: gbk}, nil, "read: line 9002: the id"},
		"GBK in the sample":    {chineseFirst, chineseFirst, Options{ReadEncoding: gbk}, nil, "read: line 2: the id"},
		"one side overrides":   {chineseLast, chineseLast, Options{Encoding: gbk, ReadEncoding: unicode.UTF8}, nil, "sent: line 9002"},
	} {
		t.Run(name, func(t *testing.T) {
			save := func(side encoding.Encoding, text string) string {
				return encode(t, cmp.Or(side, c.opts.Encoding, unicode.UTF8), text)
			}
			sent := save(c.opts.SentEncoding, "id,ack\n"+strings.Join(c.sent, ",true\n")+",true\n")
			read := save(c.opts.ReadEncoding, "id\n"+strings.Join(c.read, "\n")+"\n")
			_, err := checkTexts(t, Options{ReadToEnd: true}, sent, read)
			require.ErrorContains(t, err, c.err)
			require.ErrorContains(t, err, "--encoding")
			c.opts.ReadToEnd = true
			r, err := checkTexts(t, c.opts, sent, read)
			require.NoError(t, err)
			require.Equal(t, c.findings, listFindings(r))
		})
	}
}

// Invalid bytes keep a label or an outcome from being recognized, which must not change the
// verdict.
func TestSearchedTextMustBeValid(t *testing.T) {
	// lines writes a line for each of 20 ids. Message 1005 has its own format.
	lines := func(format, format1005 string) (text string) {
		for id := 1000; id < 1020; id++ {
			line := format
			if id == 1005 {
				line = format1005
			}
			text += strings.ReplaceAll(line, "#", fmt.Sprint(id))
		}
		return text
	}
	const prefix = "2026-01-01 10:00:00 INFO "
	const sent, read = prefix + "sent orderId=#\n", prefix + "received orderId=#\n"
	const groupA, groupB = prefix + "received orderId=# 消费组=ga\n", prefix + "received orderId=# 消费组=gb\n"
	lost, inDoubt := []string{"lost 1005"}, []string{"in_doubt 1005"}
	for name, c := range map[string]struct {
		sent, read string
		findings   []string
	}{
		"a send without a recognized id": {lines(sent, prefix+"发送成功，订单号：#\n"), lines(read, ""), lost},
		"a read without a recognized id": {lines(sent, sent), lines(read, prefix+"收到消息，订单号：#\n"), nil},
		"a failure in JSON":              {lines(`{"id":#,"msg":"发送成功"}`+"\n", `{"id":#,"msg":"发送失败"}`+"\n"), lines(read, ""), inDoubt},
		"one failure in JSON":            {lines(`{"id":#,"msg":"sent"}`+"\n", `{"id":#,"msg":"发送失败"}`+"\n"), lines(read, ""), inDoubt},
		"an event column":                {"id,type\n" + lines("#,发送成功\n", "#,发送失败\n"), lines(read, ""), inDoubt},
		"two groups":                     {lines(sent, sent), lines(groupA, groupA) + lines(groupB, groupB), nil},
		"a loss in one group":            {lines(sent, sent), lines(groupA, groupA) + lines(groupB, ""), lost},
		"a label within a value":         {lines(sent, sent), lines(read, prefix+"received by=a，订单号：#\n"), nil},
		"a column name that ends in ID":  {"seq,消息ID\n" + lines("1#,#\n", "1#,#\n"), lines(read, ""), lost},
		"a nested key":                   {lines(`{"m":{"订单号":#}}`+"\n", `{"m":{"订单号":#}}`+"\n"), lines(read, ""), lost},
		"a tab before the words":         {lines("INFO\tsent orderId=#\n", "INFO\t发送成功，订单号：#\n"), lines(read, ""), lost},
		"a description of a read":        {"id\n" + lines("#\n", "#\n"), "id,desc\n" + lines("#,收到消息\n", "#,等待超时\n"), lost},
		"a blank error":                  {"id,error\n" + lines("#,\n", "#,\u3000\n"), lines(read, ""), lost},
		"a separator within a character": {"id|note|ack|error\n" + lines("#|a|true|\n", "#|億|true|\n"), lines(read, ""), lost},
		"a suffix of a known name":       {"id\n" + lines("#\n", "#\n"), "id,event（事件类型）\n" + lines("#,received\n", "#,missing\n"), lost},
		"a skipped line":                 {lines(sent, sent+"java.io.IOException: 连接中断\n"), lines(read, ""), lost},
	} {
		t.Run(name, func(t *testing.T) {
			gbk := simplifiedchinese.GBK
			sent, read := encode(t, gbk, c.sent), encode(t, gbk, c.read)
			_, err := checkTexts(t, Options{}, sent, read)
			require.ErrorIs(t, err, textfile.ErrInvalid)
			require.ErrorContains(t, err, "--encoding")
			r, err := checkTexts(t, Options{Encoding: gbk}, sent, read)
			require.NoError(t, err)
			require.Equal(t, c.findings, listFindings(r))
		})
	}
}

func TestFlagsCanDeclareInvalidTextUnused(t *testing.T) {
	for _, c := range []struct {
		sent string
		opts Options
	}{
		{"id,\x80\na-1,3\na-2,3\na-3,3\n", Options{SentColumns: "id,-"}},
		{"id,name\na-1,\xe4\na-2,\xf6\na-3,\xfc\n", Options{SentColumns: "event="}},
		{"id=a-1 value=\xff\nid=a-2 value=\x81\nid=a-3 value=\xfe\n", Options{Encoding: unicode.UTF8}},
	} {
		const read = "id\na-1\na-3\n"
		_, err := checkTexts(t, Options{SentColumns: "id=id"}, c.sent, read)
		assert.ErrorIs(t, err, textfile.ErrInvalid, "%q", c.sent)
		r, err := checkTexts(t, c.opts, c.sent, read)
		require.NoError(t, err, "%q", c.sent)
		assert.Equal(t, []string{"lost a-2"}, listFindings(r), "%q", c.sent)
	}
}

// Decoders replace invalid input with U+FFFD, which would make different cells equal.
func TestUsedCellsMustBeValidText(t *testing.T) {
	const ids = "id\na-1\na-2\n"
	for _, c := range []struct {
		sent, read, want string
		opts             Options
	}{
		{sent: "\ufeffid\n\xe4-1\n\xf6-1\n", read: ids, want: "sent: line 2: the id"},
		{sent: "id\n\ufffd-1\n", read: ids, want: "sent: line 2: the id"},
		{sent: "\xff\xfei\x00d\x00\n\x00\x00\xdc1\x00\n\x00", read: ids, want: "sent: line 2: the id"},
		{sent: ids + "a-\x81\n", read: ids, want: "sent: line 4: the id", opts: Options{Encoding: simplifiedchinese.GBK}},
		{sent: ids + strings.Repeat("x", 200) + "\xe4\n", read: ids, want: "sent: line 4: the id"},
		{sent: ids, read: `{"id":"a-1"}` + "\n" + `{"id":"\u0061-` + "\xe4\"}\n", want: "read: line 2: the id"},
		{sent: "id,key\na-1,\xe4\na-2,\xf6\n", read: ids, want: "--columns key="},
		{sent: ids, read: "id,topic\na-1,t\na-2,\xe4\n", want: "read: line 3: the topic"},
		{sent: ids, read: "id,group\na-1,\xe4\na-2,\xf6\n", want: "read: line 2: the group"},
		{sent: "id,status\na-1,ok\na-2,\xb3\xc9\xb9\xa6\n", read: ids, want: "sent: line 3: the status"},
		{sent: "sent id=a-1\n\xb7\xa2\xcb\xcd\xca\xa7\xb0\xdc id=a-3\nsent id=a-2\n", read: ids, want: "sent: line 2: the event"},
	} {
		_, err := checkTexts(t, c.opts, c.sent, c.read)
		assert.ErrorIs(t, err, textfile.ErrInvalid, "%q", c.sent)
		assert.ErrorContains(t, err, c.want)
	}
}

func TestUnusedCellsMayHoldAnyBytes(t *testing.T) {
	for _, format := range []struct{ header, line string }{
		{"id,Gr\xf6\xdfe\n", "a-#,M\xfcller #\n"},
		{"id,payload\n", "a-#,\xff\x81#\n"},
		{"order,customer\n", "a-#,M\xfcller-#\n"},
		{"", `{"id":"a-#","note":"\t` + "\xe4#\"}\n"},
		{"", "id=a-# {\"customer\":\"M\xfcller\"}\n"},
		{"", "id=a-# value=\ufffd\ufffd\n"},
	} {
		write := func(ids string) string {
			text := format.header
			for _, id := range ids {
				text += strings.ReplaceAll(format.line, "#", string(id))
			}
			return text
		}
		assert.Equal(t, "exit 3, 4 sent, 3 read, [lost a-2]", summarizeCheck(t, write("1234"), write("134")), "%q", format)
	}
}

func TestNamesInOneLogMayHoldAnyBytes(t *testing.T) {
	const read = "id,customer\na-1,M\xfcller\na-3,Gr\xf6\xdfe\na-4,M\xf6ller\n"
	assert.Equal(t, "exit 3, 4 sent, 3 read, [lost a-2]", summarizeCheck(t, "id\na-1\na-2\na-3\na-4\n", read))
}

// A log that is read in the wrong encoding may be refused, but never gives another result.
func TestMissingFlagNeverChangesTheResult(t *testing.T) {
	text, err := os.ReadFile("testdata/formats.txt")
	require.NoError(t, err)
	for _, scenario := range strings.Split(strings.ReplaceAll(string(text), `\t`, "\t"), "\n== ")[1:] {
		head, files, _ := strings.Cut(scenario, "-- sent\n")
		sent, read, _ := strings.Cut(files, "-- read\n")
		if strings.Contains(head, "\nerror ") {
			continue // the error text includes the temporary path
		}
		want := summarizeCheck(t, sent, read)
		for _, enc := range []encoding.Encoding{simplifiedchinese.GBK, unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)} {
			for _, pair := range [][2]string{{encode(t, enc, sent), read}, {sent, encode(t, enc, read)}} {
				if got := summarizeCheck(t, pair[0], pair[1]); !strings.Contains(got, "--encoding") {
					assert.Equal(t, want, got, "%s%v", head, enc)
				}
			}
		}
	}
}

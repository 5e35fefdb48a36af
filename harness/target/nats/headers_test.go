package nats_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target/internal/targettest"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/payload"
)

// headerBlock returns the headers with which a value is published.
func headerBlock(value int64) string {
	id := fmt.Sprintf("Nats-Msg-Id: %d\r\n", value)
	tagged := "Assay-Tag: " + strings.Repeat("x", int(value)+1) + "\r\n" + id + "Assay-Tag: last\r\n"
	return "NATS/1.0\r\n" + []string{id, "", tagged}[value%3] + "\r\n"
}

func storedMessage(seq, value int64, header string) string {
	return fmt.Sprintf(`{"message":{"seq":%d,"hdrs":%s,"data":%s}}`, seq, base64JSON([]byte(header)), base64JSON(payload.Encode(value, 0)))
}

func TestOnlyStoredMessagesAreResent(t *testing.T) {
	for earlier, want := range map[string][]int64{storedMessage(4, 9, headerBlock(9)): {11, 9}, apiErrorJSON(10037): {11}} {
		published, op := make(chan string, 3), targettest.NewOp(histories.Send)
		op.Value, op.Bytes = 11, 0
		got, err := newFakeClient(t, func(subject, reply, body string) string {
			if strings.Contains(subject, "MSG.GET") {
				return msgFrame(reply, earlier)
			}
			published <- body
			return msgFrame(reply, fmt.Sprintf(`{"seq":%d}`, 4+len(published)))
		}).Invoke(t.Context(), op)
		require.NoError(t, err)
		require.EqualValues(t, 4, got.Offset)
		require.Len(t, published, len(want))
		for _, value := range want {
			require.Equal(t, headerBlock(value)+string(payload.Encode(value, 0)), <-published)
		}
	}
}

func TestChangedHeadersAreDetected(t *testing.T) {
	for header, want := range map[string]int64{headerBlock(9): 9, headerBlock(99): payload.Corrupt, "": payload.Corrupt} {
		op := targettest.NewOp(histories.Poll)
		op.From = 0
		got, err := newFakeClient(t, func(subject, reply, _ string) string {
			if strings.Contains(subject, "STREAM.INFO") {
				return msgFrame(reply, `{"state":{"last_seq":1},"cluster":{"leader":"n3"}}`)
			}
			return msgFrame(reply, storedMessage(1, 9, header))
		}).Invoke(t.Context(), op)
		require.NoError(t, err)
		require.Equal(t, []histories.Message{{Value: want}}, got.Msgs)
	}
}

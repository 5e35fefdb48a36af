package userlog

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/testing/trials"
)

// idGenerators returns functions that generate the id of the nth message, in different styles.
func idGenerators() []func(n int) string {
	return []func(n int) string{
		func(n int) string {
			r := rand.New(rand.NewPCG(uint64(n), 1))
			return fmt.Sprintf("%08x-%04x-4%03x-a%03x-%012x", r.Uint32(), r.IntN(1<<16), r.IntN(1<<12), r.IntN(1<<12), r.Int64N(1<<48))
		},
		func(n int) string { return fmt.Sprint("ORD-", 1000+n) },
		func(n int) string { return fmt.Sprint(70000 + n) },
	}
}

func intRange(from, to int) (all []int) {
	for n := from; n < to; n++ {
		all = append(all, n)
	}
	return all
}

// render writes a template for each message. Only $ID depends on the message: $ROW, $TIME, $EPOCH
// and $SHARD depend on the row, so two logs share them even if messages were lost.
func render(template string, id func(int) string, messages []int) string {
	var b strings.Builder
	for row, n := range messages {
		b.WriteString(strings.NewReplacer(
			"$ID", id(n), "$ROW", fmt.Sprint(row+1), "$SHARD", fmt.Sprint(row%3), "$EPOCH", fmt.Sprint(1741946400000+137*int64(row)),
			"$TIME", fmt.Sprintf("2025-03-14 10:00:%02d,%03d", row*137/1000, row*137%1000),
		).Replace(template) + "\n")
	}
	return b.String()
}

// Each pair of logs is read correctly when it is intact, and never hides a loss.
func TestFormatDetectionNeverHidesLoss(t *testing.T) {
	const plainSend, plainRead = "$TIME INFO Sent parcel $ID", "$TIME INFO Received parcel $ID"
	all := intRange(0, 16)
	for i, logs := range [][2]string{
		{"$TIME INFO sent job_id=$ID", "[$TIME: INFO/Main] Job a.b[$ID] received\n[$TIME: INFO/Worker-2] Job a.b[$ID] succeeded in 0.01s"},
		{"SQL: insert into p (a,b) values (?,?)\n" + plainSend, plainRead + "\nSQL: select a,b from p"},
		{"SQL: select a,b from p\n" + plainSend, plainRead + "\nSQL: select a,b from p"},
		{"Sent parcel $ID, all good", "Received parcel $ID, all good"},
		{"Published $ID; next", "OK, got $ID, thanks"},
		{"$ID,ok", "Received Parcel($ID)"},
		{"Sent /parcels/$ID", "Received parcel#$ID"},
		{"{\"metric\":\"heap\"}\n" + plainSend, plainRead},
		{"% Delivered $ID", "% Received $ID\n% Reached end of topic t [0] at offset $ROW"},
		{plainSend, "$TIME INFO Received 1 records\n" + plainRead},
		{plainSend + "\n$TIME INFO Sent batch of $ROW", "$TIME INFO Polled $ROW new messages in 3 ms\n" + plainRead},
		{plainSend, "$TIME INFO Received 1 records\n$TIME INFO Processing parcel $ID"},
		{"Sent id=$ID", "Polled 1 records\nHandled id=$ID"},
		{"info: Depot.Publisher[0]\n      Published parcel $ID", "info: Depot.Worker[0]\n      Received parcel $ID"},
		{"info: Program[0]\n      Published $ID", "info: Program[0]\n      Handled parcel $ID"},
		{"Mar 14, 2025 10:00:00 AM a.Outbox run\nINFO: Sent parcel $ID", "Mar 14, 2025 10:00:01 AM a.Inbox run\nINFO: Received parcel $ID"},
		{"Sent Notice[type=A, contract=$ID]", "Received Notice[type=A, contract=$ID]\nSaved Contract(id=$ID, status=ACTIVE)"},
		{"Saved Contract(id=$ID)\nSent Notice[contract=$ID]", "Received Notice[contract=$ID]"},
		{`{"msg":"sent","ref":"$ID"}`, `{"msg":"received","ref":"$ID"}` + "\n" + `{"msg":"saved","id":"$ID"}`},
		{"Sent item($ROW) job[$ID]", "Received row<$ROW> task[$ID]"},
		{"Sent job[$ID] stamp($EPOCH)", "Received task[$ID] born<$EPOCH>"},
		{"Sent job[$ID] lane($SHARD)", "Received task[$ID] slot<$SHARD>"},
		{"[pool-$SHARD] Sent job[$ID]", "[pool-$SHARD] Received task[$ID]"},
		{"$ROW Sent job[$ID]", "$ROW Received task[$ID]"},
		{"$EPOCH Sent job[$ID]", "$EPOCH Received task[$ID]"},
		{"$ROW,Sent parcel $ID", "$ROW,Received parcel $ID"},
		{"$ROW Sent $ID", "$ROW Received $ID"},
		{"Sent seq=$ROW parcel=$ID", "Received seq=$ROW parcel=$ID"},
		{"Sent $ID in req-$ROW", "Received $ID in req-$ROW"},
	} {
		if i%trials.Size(7, 1) != 0 {
			continue // the integration suite runs every pair
		}
		for j := range trials.Size(1, len(idGenerators())) {
			id := idGenerators()[(i+j)%len(idGenerators())]
			outcome := func(read []int) string {
				r, err := checkTexts(t, Options{ReadToEnd: true}, render(logs[0], id, all), render(logs[1], id, read))
				if err != nil {
					return err.Error()
				}
				return r.summary()
			}
			name := fmt.Sprintf("%q %s", logs, id(0))
			assert.Equal(t, "VALID", outcome(all), name)
			assert.Equal(t, "INVALID with 2 lost", outcome(slices.Concat(all[:5], all[7:])), name)
			assert.Regexp(t, "INVALID with 1 lost and 1 duplicate($|:)", outcome(slices.Concat(all[:5], all[4:5], all[6:])), name)
			assert.Equal(t, "INVALID with 13 lost", outcome(all[8:11]), name)
			assert.Equal(t, "INVALID with 16 lost", outcome(nil), name)
			assert.Regexp(t, "no ID in common|^UNKNOWN|^INVALID with 16 lost", outcome(intRange(100, 116)), name)
		}
	}
}

// The first pass ends before it has read the whole pipe, so the second one must read the rest.
func TestFallbackResumesPipe(t *testing.T) {
	const messages = 3000
	var sent, read, compressed bytes.Buffer
	padding := rand.NewChaCha8([32]byte{})
	for n := range messages {
		fmt.Fprintf(&sent, "%% Delivered to t [0] @ %d\n", n)
		junk := make([]byte, 200)
		_, _ = padding.Read(junk)
		if n != messages-2 {
			fmt.Fprintf(&read, "{\"partition\":0,\"offset\":%d}\n# %x\n", n, junk)
		}
	}
	w := gzip.NewWriter(&compressed)
	_, err := w.Write(read.Bytes())
	require.NoError(t, err)
	require.NoError(t, w.Close())
	path := filepath.Join(t.TempDir(), "sent")
	require.NoError(t, os.WriteFile(path, sent.Bytes(), 0o600))
	for _, stdin := range []*bytes.Buffer{&read, &compressed} {
		r, err := Check(t.Context(), Options{Sent: []string{path}, Read: []string{Stdin}, Stdin: stdin})
		require.NoError(t, err)
		require.Equal(t, []string{"lost 0/2998"}, listFindings(r))
		require.Equal(t, judge.ExitInvalid, r.Exit)
	}
}

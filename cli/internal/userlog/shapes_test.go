package userlog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/testing/trials"
)

const shapeMessages = 12

func parcelID(n int) string { return fmt.Sprint(5001 + n) }

// requireAnomaliesAreReported checks a shape of logs with every message read once, with a loss, with
// a duplicate, and with both, so that the counts are equal. check gets the messages that were read.
func requireAnomaliesAreReported(t *testing.T, check func(read []int) (*Result, error)) {
	t.Helper()
	all := intRange(0, shapeMessages)
	for _, c := range []struct {
		read []int
		want []string
	}{
		{all, nil},
		{slices.Concat(all[:5], all[6:]), []string{"lost 5006"}},
		{slices.Concat(all[:5], all[4:]), []string{"duplicate 5005"}},
		{slices.Concat(all[:5], all[4:5], all[6:]), []string{"lost 5006", "duplicate 5005"}},
	} {
		r, err := check(c.read)
		require.NoError(t, err)
		require.ElementsMatch(t, c.want, listFindings(r), r.Understood)
		require.Equal(t, c.want == nil, r.Exit == judge.ExitValid, r.Notes)
	}
}

// checkTemplates checks logs in which each message has the lines of a template. See render.
func checkTemplates(t *testing.T, opts Options, sent, read string) func([]int) (*Result, error) {
	return func(messages []int) (*Result, error) {
		return checkTexts(t, opts, render(sent, parcelID, intRange(0, shapeMessages)), render(read, parcelID, messages))
	}
}

// requireQuestion returns the options of the reading whose condition contains a text.
func requireQuestion(t *testing.T, err error, condition string) (_ Options, flags string) {
	t.Helper()
	q, isQuestion := errors.AsType[*ambiguityError](err)
	require.True(t, isQuestion, "%v", err)
	i := slices.IndexFunc(q.answers, func(a answer) bool { return strings.Contains(a.condition, condition) })
	require.GreaterOrEqual(t, i, 0, q.Error())
	return q.answers[i].options, addedFlags(q.given, q.answers[i].options)
}

func TestIDInBrackets(t *testing.T) {
	const (
		sent = "$TIME INFO 78 --- [p-1] a.b.Sender : [寄件][编号：[$ID] 发送成功]"
		read = "$TIME INFO 77 --- [c-1] a.b.Listener : [收件][线程:9 消息内容：%s]"
	)
	for i, id := range []string{
		"Parcel{id=$ID}", "Parcel(id=$ID)", "Parcel[kg=3, id=$ID]", "Parcel { id: $ID }", "Parcel{id='$ID'}",
		"Parcel{row=$ROW, id=$ID}", "map[id:$ID]", "[$ID]", "{$ID}", "<$ID>", "包裹【$ID】", "包裹（$ID）",
	} {
		t.Run(id, func(t *testing.T) {
			if i%5 != 0 {
				trials.Integration(t, "many checks")
			}
			requireAnomaliesAreReported(t, checkTemplates(t, Options{}, sent, fmt.Sprintf(read, id)))
			requireAnomaliesAreReported(t, checkTemplates(t, Options{}, "$TIME INFO sent body="+id, `{"id":$ID}`))
		})
	}
}

// tabbedLine is a log line whose description has no column name.
const tabbedLine = "$EPOCH\tINFO\tdepot.go:9\t%s\t{\"parcel_id\": \"$ID\"}"

func twoLines(line, first, second string) string {
	return fmt.Sprintf(line, first) + "\n" + fmt.Sprintf(line, second)
}

func TestStepsAreAskedInAnyColumn(t *testing.T) {
	for _, line := range []string{tabbedLine, `{"note":"%s","parcel_id":"$ID"}`, "$EPOCH,%s,$ID"} {
		read := twoLines(line, "parcel received", "label printed")
		_, err := checkTemplates(t, Options{}, `{"id":"$ID"}`, read)(intRange(0, shapeMessages))
		opts, _ := requireQuestion(t, err, "names the steps")
		requireAnomaliesAreReported(t, checkTemplates(t, opts, `{"id":"$ID"}`, read))
	}
}

// checkSteps checks a consumer's log in which the sixth message has unusual steps, and every other
// message has the usual ones.
func checkSteps(t *testing.T, opts Options, line string, usual, unusual []string) (*Result, error) {
	var read strings.Builder
	for n := range shapeMessages {
		steps := usual
		if n == 5 {
			steps = unusual
		}
		for _, step := range steps {
			read.WriteString(render(fmt.Sprintf(line, step), parcelID, []int{n}))
		}
	}
	return checkTexts(t, opts, render(`{"id":"$ID"}`, parcelID, intRange(0, shapeMessages)), read.String())
}

const (
	msgLine  = `{"id":"$ID","msg":"%s"}`
	noteLine = `{"id":"$ID","note":"%s"}`
	textLine = "$TIME INFO %s id=$ID"
)

func TestStepBeforeTheArrivalIsNotARead(t *testing.T) {
	for _, line := range []string{msgLine, noteLine, tabbedLine} {
		for _, first := range []string{"polling", "lookup started"} {
			steps := []string{first, "parcel received"}
			r, err := checkSteps(t, Options{}, line, steps, steps[:1])
			if err != nil {
				opts, _ := requireQuestion(t, err, "names the steps")
				r, err = checkSteps(t, opts, line, steps, steps[:1])
			}
			require.NoError(t, err)
			require.Equal(t, []string{"lost 5006"}, listFindings(r), "%s %s", line, first)
		}
	}
	r, err := checkSteps(t, Options{ReadColumns: "event=note"}, noteLine, []string{"polling", "handled"}, []string{"polling"})
	require.NoError(t, err)
	require.Equal(t, "UNKNOWN", r.summary())
}

func TestWordingsOfOneStageAreAsked(t *testing.T) {
	for _, line := range []string{msgLine, noteLine, textLine} {
		for _, steps := range [][]string{
			{"received first time", "received after rebalancing"},
			{"received by billing", "received by shipping"},
			{"handled by billing", "processed by shipping"},
		} {
			_, err := checkSteps(t, Options{}, line, steps, steps)
			for condition, want := range map[string]string{"names the steps": "VALID", "each line": "INVALID with 12 duplicate"} {
				opts, _ := requireQuestion(t, err, condition)
				r, err := checkSteps(t, opts, line, steps, steps)
				require.NoError(t, err)
				require.Equal(t, want, r.summary(), "%s %s", line, steps)
			}
		}
	}
}

func TestDifferentVerbsAreOneDelivery(t *testing.T) {
	for _, line := range []string{msgLine, textLine} {
		for _, steps := range [][]string{{"parcel received", "parcel consumed"}, {"parcel received", "parcel weighed"}} {
			r, err := checkSteps(t, Options{}, line, steps, steps)
			require.NoError(t, err)
			require.Equal(t, "VALID", r.summary(), "%s %s", line, steps)
		}
	}
}

func TestRewordedStepIsADuplicate(t *testing.T) {
	steps := []string{"processing", "saved"}
	for _, line := range []string{msgLine, textLine} {
		for _, extra := range []string{"processing after rebalancing", "replayed"} {
			r, err := checkSteps(t, Options{}, line, steps, []string{"processing", "saved", extra})
			require.NoError(t, err)
			require.Equal(t, []string{"duplicate 5006"}, listFindings(r), "%s %s", line, extra)
		}
		r, err := checkSteps(t, Options{}, line, steps, []string{"processing", "processing failed", "saved"})
		require.NoError(t, err)
		require.Equal(t, "VALID", r.summary())
	}
}

func TestNamedEventsKeepTheirDuplicates(t *testing.T) {
	steps := []string{"billing_read", "shipping_read"}
	r, err := checkSteps(t, Options{ReadColumns: "event=note"}, noteLine, steps, steps)
	require.NoError(t, err)
	require.Equal(t, "INVALID with 12 duplicate", r.summary())
}

func TestDoubtfulStepsAreAskedDespiteAnAnomaly(t *testing.T) {
	for _, unusual := range [][]string{nil, {"begin", "end", "begin", "end"}} {
		_, err := checkSteps(t, Options{}, noteLine, []string{"begin", "end"}, unusual)
		opts, _ := requireQuestion(t, err, "names the steps")
		r, err := checkSteps(t, opts, noteLine, []string{"begin", "end"}, unusual)
		require.NoError(t, err)
		require.Len(t, listFindings(r), 1)
	}
}

func TestStepsHideNoAnomaly(t *testing.T) {
	check := func(steps ...string) string {
		r, err := checkSteps(t, Options{}, msgLine, []string{"parcel received", "label saved"}, steps)
		require.NoError(t, err)
		return r.summary()
	}
	require.Equal(t, "VALID", check("parcel received", "waiting for the printer", "label saved"))
	require.Equal(t, "INVALID with 1 duplicate", check("parcel received", "parcel received", "label saved"))
	require.Equal(t, "INVALID with 1 duplicate", check("parcel received", "label saved", "label saved"))
	require.Equal(t, "INVALID with 1 duplicate", check("parcel received", "label saved", "parcel received again"))

	r, err := checkSteps(t, Options{}, tabbedLine, []string{"parcel received"}, []string{"parcel missing"})
	require.NoError(t, err)
	require.Equal(t, "UNKNOWN", r.summary())
}

func TestDoubtfulStepsAreAsked(t *testing.T) {
	for read, wantFlags := range map[string]string{
		twoLines(tabbedLine, "new parcel", "label complete"):                  "--read-columns event=4",
		twoLines(tabbedLine, "收到包裹", "打印完成"):                                  "--read-columns event=4",
		twoLines(`{"msg":"parcel","phase":"%s","id":$ID}`, "begin", "end"):    "--read-columns event=phase",
		twoLines(`{"msg":"%s","id":$ID}`, "parcel_opened", "label_printed"):   "--read-columns event=msg",
		twoLines("$TIME INFO id=$ID %s", "parcel received", "label printed"):  "--read-columns event=rest",
		twoLines("$TIME INFO %s id=$ID", "new parcel", "label for the depot"): "--read-columns event=words",
	} {
		_, err := checkTemplates(t, Options{}, `{"id":$ID}`, read)(intRange(0, shapeMessages))
		opts, flags := requireQuestion(t, err, "names the steps")
		require.Equal(t, wantFlags, flags)
		requireAnomaliesAreReported(t, checkTemplates(t, opts, `{"id":$ID}`, read))
	}
}

func TestConsumersAndContentsAreNotSteps(t *testing.T) {
	for _, read := range []string{
		twoLines(tabbedLine, "alice received", "bob received"),
		twoLines(`{"host":"%s","id":$ID}`, "north", "south"),
	} {
		r, err := checkTemplates(t, Options{}, `{"id":$ID}`, read)(intRange(0, shapeMessages))
		require.NoError(t, err)
		require.EqualValues(t, shapeMessages, r.Duplicate.Count, read)
	}
	events := render(twoLines(`{"what":"%s","id":$ID}`, "payment received", "parcel shipped"), parcelID, intRange(0, shapeMessages))
	_, withoutFirst, _ := strings.Cut(events, "\n")
	r, err := checkTexts(t, Options{ReadToEnd: true}, events, withoutFirst)
	require.True(t, err != nil || r.Exit != judge.ExitValid)
}

// queueHistory returns a table of requests and responses, which have different cells. Polls that
// find nothing follow the reads.
func queueHistory(sent int, read []int, null string) string {
	var b strings.Builder
	row := func(cells ...any) {
		line := strings.ReplaceAll(strings.TrimSuffix(fmt.Sprintln(cells...), "\n"), " ", "\t")
		b.WriteString(strings.ReplaceAll(line, "NULL", null) + "\n")
	}
	now := func() int { return 1741946400000 + b.Len() }
	for n := range sent {
		row(3, "enqueue REQUEST", parcelID(n), "NULL", now(), "NULL")
		row(3, "enqueue RESPONSE SUCCESS", parcelID(n), "NULL", now(), 4, "NULL", 0)
	}
	poll := func(response string) {
		row(4, "dequeue REQUEST NULL NULL", now(), "NULL")
		row(4, "dequeue RESPONSE", response, "NULL", now(), 1, "NULL", 6)
	}
	for _, n := range read {
		poll("SUCCESS " + parcelID(n))
	}
	poll("FAILURE NULL")
	poll("FAILURE NULL")
	return b.String()
}

func checkHistory(t *testing.T, opts Options, history string) (*Result, error) {
	path := filepath.Join(t.TempDir(), "history")
	require.NoError(t, os.WriteFile(path, []byte(history), 0o600))
	opts.Sent, opts.Read = []string{path}, []string{path}
	return Check(t.Context(), opts)
}

func TestRowsWithSeveralLayoutsAreAsked(t *testing.T) {
	for _, null := range []string{"null", ""} {
		for _, messages := range []int{2, shapeMessages, 700} {
			_, err := checkHistory(t, Options{}, queueHistory(messages, intRange(0, messages), null))
			opts, flags := requireQuestion(t, err, "only the rows with 10 cells")
			require.Equal(t, "--sent-columns id=5,status=4 --read-columns id=5 --acked SUCCESS", flags)
			if messages == shapeMessages {
				requireAnomaliesAreReported(t, func(read []int) (*Result, error) {
					return checkHistory(t, opts, queueHistory(messages, read, null))
				})
			}
		}
	}
}

func TestRowsWithSeveralLayoutsNeverHideALoss(t *testing.T) {
	for messages := 1; messages <= 4; messages++ {
		for read := range messages {
			r, err := checkHistory(t, Options{ReadToEnd: true}, queueHistory(messages, intRange(0, read), "null"))
			if err == nil {
				require.EqualValues(t, messages-read, r.Lost.Count, r.Understood)
			}
		}
	}
}

func TestRepeatedValueInRowsOfSeveralWidthsIsAMessage(t *testing.T) {
	r, err := checkTexts(t, Options{ReadToEnd: true}, "ping\tok\nping\tok\nping\tfailed\tno broker\nping\tok\n", "ping\nping\n")
	require.NoError(t, err)
	require.Equal(t, "INVALID with 1 lost", r.summary())
}

func TestNamedIDMayLookLikeNull(t *testing.T) {
	for _, id := range []string{"NA", "None", "null", "nil", "-"} {
		for columns, sent := range map[string]string{
			"id=id": "id,status\nUS,ok\n%s,ok\nDE,ok\n",
			"id=1":  "US\tok\n%s\tok\nDE\tok\tnorth\n",
		} {
			read := "US\nDE\n"
			if columns == "id=id" {
				read = "id\n" + read
			}
			r, err := checkTexts(t, Options{SentColumns: columns, ReadColumns: columns}, fmt.Sprintf(sent, id), read)
			require.NoError(t, err)
			require.Equal(t, []string{"lost " + id}, listFindings(r))
		}
	}
}

func TestUnevenRowsWithoutTabsAreExplained(t *testing.T) {
	for _, separator := range []string{",", ";"} {
		history := queueHistory(shapeMessages, intRange(0, shapeMessages), "null")
		for _, opts := range []Options{{}, {SentColumns: "id=5,status=4", ReadColumns: "id=5", Acked: []string{"SUCCESS"}}} {
			_, err := checkHistory(t, opts, strings.ReplaceAll(history, "\t", separator))
			require.ErrorContains(t, err, "Separate the cells with tabs")
		}
	}
}

package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/cli/internal/userlog"
)

func writeFiles(t *testing.T, files map[string]string) {
	t.Chdir(t.TempDir())
	for name, text := range files {
		require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
	}
}

func TestCheckLogsDoesNotPassUncheckedOrder(t *testing.T) {
	var ids, withOffsets []string
	for i := range 100 {
		ids, withOffsets = append(ids, fmt.Sprint("order-", i)), append(withOffsets, fmt.Sprintf("order-%d,0,%[1]d", i))
	}
	table := func(header string, rows []string) string { return header + "\n" + strings.Join(rows, "\n") + "\n" }
	files := map[string]string{"sent": table("id", ids)}
	slices.Reverse(ids)
	slices.Reverse(withOffsets)
	files["reversed"], files["offsets"] = table("id", ids), table("id,partition,offset", withOffsets)
	writeFiles(t, files)
	for _, read := range []string{"reversed", "offsets"} {
		for flags, exit := range map[string]int{
			"": 2, "--fail-on reordered": 2, "--allow reordered": 0, "--allow reordered --fail-on reordered": 2,
		} {
			got := runCLI(t, strings.Fields("check --json --junit out.xml --sent sent --read "+read+" "+flags)...)
			var r userlog.Result
			require.NoError(t, json.Unmarshal([]byte(got.stdout), &r), got.stderr)
			require.Equal(t, []any{exit, exit, exit == 2}, []any{got.code, r.Exit, len(r.Unknown) == 1}, read+" "+flags)
			junit, err := os.ReadFile("out.xml")
			require.NoError(t, err)
			require.Contains(t, string(junit), `classname="assay check sent=sent read=`+read+`"`)
			require.Equal(t, exit == 2, strings.Contains(string(junit), `errors="1"`))
		}
	}
}

func TestCheckLogsTakesManyFiles(t *testing.T) {
	writeFiles(t, map[string]string{"s1": "1\n2\n3\n", "s2": "4\n5\n", "r1": "1\n3\n", "r2": "4\n5\n"})
	for _, line := range []string{"--sent s1 s2 --read r1 r2", "--read r? --sent s*", "--sent s1 --read r1 r2 --json --sent s2 ./s1"} {
		got := runCLI(t, append([]string{"check", "--json"}, strings.Fields(line)...)...)
		var r userlog.Result
		require.NoError(t, json.Unmarshal([]byte(got.stdout), &r), got.stderr)
		require.Equal(t, []any{3, int64(5), []string{"2"}}, []any{got.code, r.Sent, r.Lost.IDs}, line)
		require.Contains(t, got.stdout, `"unexpected":{"count":0,"ids":[]}`)
	}
	for line, want := range map[string]string{
		"--sent s1":                          "--sent and --read are both required",
		"s2 --sent s1 --read r1":             "is s2 a producer log or a consumer log?",
		"--sent s9 --read r1":                "--sent s9: no such file",
		"--sent . --read r1":                 "it is a directory",
		"--sent s1 --read r1 --html s1":      "the file exists and is not a report",
		"--sent s1 --read r1 --assume a=b":   "--assume is for histories",
		"--sent s1 --read r1 --allow dups":   `--allow "dups" (want lost,`,
		"--sent s1 --read r1 --zone Moon":    `unknown zone "Moon"`,
		"--sent s1 --read r1 --columns x=1":  `unknown role "x"`,
		"--sent s1 --read r1 --events r2":    "--events r2: it has no timestamps",
		"--sent s1 --read r1 --columns %p%o": "with text between them",
	} {
		got := runCLI(t, append([]string{"check"}, strings.Fields(line)...)...)
		require.Equal(t, 1, got.code, line)
		require.Contains(t, got.stderr, want)
	}
}

func TestCheckLogsEscapesUntrustedText(t *testing.T) {
	const evil = "<script>\x07alert(1)</script>"
	writeFiles(t, map[string]string{
		"sent": "id,ts,topic\n" + evil + ",14:00:00," + evil + "\nb,14:00:09," + evil + "\n", "read": "b\n", "events": "14:00:01 " + evil + "\n",
	})
	for range 2 { // the second run may overwrite the first run's report
		got := runCLI(t, "check", "--sent", "sent", "--read", "read", "--events", "events", "--html", "report.html")
		require.Equal(t, 3, got.code, got.stderr)
		require.Contains(t, strings.Join(strings.Fields(got.stdout), " "), "within 1 s before `<script> alert(1)</script>`")
		require.NotContains(t, got.stdout, "\x07")
	}
	page, err := os.ReadFile("report.html")
	require.NoError(t, err)
	require.NotContains(t, string(page), "<script")
	require.Contains(t, string(page), "&lt;script&gt;")
}

// A long check prints its progress, and a short one prints nothing.
func TestCheckLogsShowsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stderr strings.Builder
		f := &logFlags{Options: userlog.Options{Progress: new(userlog.Progress)}}
		f.Progress.Read.Store(4_000_000)
		f.Progress.Judged.Store(1_000_000)
		for elapsed, want := range map[time.Duration]string{time.Second: "", 11 * time.Second: "4.0 million lines read, 25 % matched\n"} {
			stderr.Reset()
			stop := (&app{stderr: &stderr}).showLogProgress(t.Context(), f)
			time.Sleep(elapsed) // virtual
			stop()
			require.Equal(t, want, stderr.String())
		}
	})
}

func TestLogsManualExampleMatchesOutput(t *testing.T) {
	examples := parseExamples(readPage(t, "../docs/logs.md"))
	require.Len(t, examples, 1)
	t.Chdir("..")
	_, err := examples[0].compare(runCLI(t, strings.Fields(examples[0].command)[1:]...).stdout, false)
	require.NoError(t, err)
}

func TestCheckCombinedProducerAndConsumerLog(t *testing.T) {
	writeFiles(t, map[string]string{
		"both.csv":   "event,id\nsent,1\nsent,2\nread,2\n",
		"both.jsonl": `{"op":"send","id":1}` + "\n" + `{"op":"send","id":2}` + "\n" + `{"op":"recv","id":2}` + "\n",
		"one.csv":    "id\n1\n",
	})
	for _, file := range []string{"both.csv", "both.jsonl"} {
		got := runCLI(t, "check", file)
		require.Contains(t, got.stdout, "INVALID (exit 3): 1 lost", got.stderr)
	}
	got := runCLI(t, "check", "one.csv")
	require.Equal(t, 1, got.code)
	require.Contains(t, got.stderr, "--sent FILE --read FILE")
}

func TestCheckCombinedLogShowsItsQuestion(t *testing.T) {
	var history string
	for _, id := range []string{"71", "72", "73"} {
		history += "send\tREQUEST\t" + id + "\tnull\nsend\tRESPONSE\tok\t" + id + "\tnode\n"
	}
	history += "poll\tRESPONSE\tok\t71\tnode\npoll\tRESPONSE\tok\t73\tnode\n"
	writeFiles(t, map[string]string{"history": history})
	question := runCLI(t, "check", "history")
	require.Equal(t, 1, question.code, question.stdout)
	flags := regexp.MustCompile(`only the rows .*:\n +(--.*)\n`).FindStringSubmatch(question.stderr)
	require.NotNil(t, flags, question.stderr)
	got := runCLI(t, strings.Fields("check history "+flags[1])...)
	require.Contains(t, got.stdout, "INVALID (exit 3): 1 lost; 3 messages sent", got.stderr)
}

// Each line of flags is read by a shell, and must give the result that the question shows for it.
func TestCheckLogsQuestionHasFlagsThatWork(t *testing.T) {
	const sent, read = "\n1\n2\n3\n4\n1\n2\n3\n4\n", "\n1\n2\n3\n4\n1\n3\n4\n"
	withColumn := func(rows string) string { return strings.ReplaceAll(rows, "\n", ",0\n")[len(",0"):] }
	outbox := func(text string) string {
		return "id,status,error\nt1,SENT,\nt2,SENT," + text + "\nt3,ok,\nt4,SENT,\n"
	}
	for name, c := range map[string]struct{ sent, read, flags string }{
		"a counter":                {"seq" + sent, "seq" + read, ""},
		"a name with shell syntax": {"it's $(my) `order`_id,p" + withColumn(sent), "seq" + read, ""},
		"a name with flag syntax":  {`"a,b+c %_id",p` + withColumn(sent), "seq" + read, ""},
		"--columns for one side":   {"seq,lane" + withColumn(sent), "seq" + read, "--columns partition=lane"},
		"--sent-columns":           {"seq,lane" + withColumn(sent), "seq" + read, "--sent-columns partition=lane"},
		"a kcat format":            {"seq" + sent, strings.ReplaceAll(read, "\n", "|0\n")[len("|0\n"):], "--read-columns %s|%p"},
		"quotes and commas":        {outbox(`"can't ""send"", $HOME *"`), "t1\nt4\n", ""},
		"control characters":       {outbox("-1% \x07 \\n"), "t1\nt4\n", ""},
		"--unacked":                {outbox("timeout"), "t1\nt4\n", "--unacked NEW"},
	} {
		t.Run(name, func(t *testing.T) {
			writeFiles(t, map[string]string{"sent": c.sent, "read": c.read})
			command := strings.Fields("check --json --sent sent --read read " + c.flags)
			question := runCLI(t, command...)
			require.Equal(t, 1, question.code, question.stdout)
			require.NotContains(t, question.stderr, "\x07")
			readings := regexp.MustCompile(`the result is \w+(?: with (\d+) lost)?.*:\n +(--.*)\n`).FindAllStringSubmatch(question.stderr, -1)
			require.Len(t, readings, 2, question.stderr)
			require.NotEqual(t, readings[0][1], readings[1][1], question.stderr)
			for _, reading := range readings {
				words, err := exec.Command("sh", "-c", `printf '%s\0' `+reading[2]).Output()
				require.NoError(t, err)
				got := runCLI(t, append(command, strings.Split(strings.TrimSuffix(string(words), "\x00"), "\x00")...)...)
				require.NotEqual(t, 1, got.code, got.stderr)
				require.Contains(t, got.stdout, `"lost":{"count":`+cmp.Or(reading[1], "0")+",", reading[2])
			}
		})
	}
}

func TestCheckLogsQuestionDistinguishesEqualCounts(t *testing.T) {
	writeFiles(t, map[string]string{
		"sent": "order_id,ticket_id\nr-15,t-71\nr-28,t-64\nr-33,t-59\nr-47,t-42\nr-52,t-36\n",
		"read": "order_id,ticket_id\nr-15,t-71\nr-28,t-59\nr-47,t-42\nr-52,t-36\n",
	})
	question := runCLI(t, "check", "--sent", "sent", "--read", "read")
	require.Equal(t, 1, question.code, question.stdout)
	require.Regexp(t, `(?s)lost\s+is\s+"r-33".*id=order_id.*lost\s+is\s+"t-64".*id=ticket_id`, question.stderr)
}

func TestLinesOfFlagsAreNotWrapped(t *testing.T) {
	flags := "    --acked '" + strings.Repeat("a long text ", 20) + "'\n"
	require.Equal(t, flags, wrapLongLines(flags))
}

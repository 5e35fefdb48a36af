package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/report"
)

// The progress line tracks a growing history, even if lines are written in parts.
func TestTailerFollowsGrowingHistory(t *testing.T) {
	path := filepath.Join(t.TempDir(), histories.HistoryFile)
	var tailer historyTailer
	defer tailer.close()
	require.False(t, tailer.read(path), "there is no history yet")
	f, err := os.Create(path)
	require.NoError(t, err)
	defer f.Close()
	write := func(at time.Duration, op histories.Op) {
		op.Time = int64(at)
		line := append(histories.AppendOp(nil, &op), '\n')
		half := len(line) / 2
		for _, part := range [][]byte{line[:half], line[half:]} {
			_, err := f.Write(part)
			require.NoError(t, err)
			require.True(t, tailer.read(path))
		}
	}
	const load = time.Minute
	require.True(t, tailer.read(path))
	require.Equal(t, "starting", tailer.line(load, 118))
	write(5*time.Second, histories.New(histories.Invoke, 0, histories.Send))
	for i, typ := range []histories.Type{histories.OK, histories.Weak, histories.Fail, histories.Info} {
		write(time.Duration(6+i)*time.Second, histories.New(typ, 0, histories.Send))
	}
	fault := histories.New(histories.Info, histories.NemesisProcess, histories.Inject)
	fault.Fault, fault.Node = "kill:leader", "n1"
	write(10*time.Second, fault)
	line := tailer.line(load, 118)
	require.Contains(t, line, "  5s of 60s")
	require.Contains(t, line, "ok 1 weak 1 info 1 fail 1")
	require.Contains(t, line, "faults: kill:leader n1")
	fault.F = histories.Heal
	write(70*time.Second, fault)
	line = tailer.line(load, 118)
	require.NotContains(t, line, "faults:")
	require.Contains(t, line, "finishing")
	write(70*time.Second, histories.NewLoadNote(histories.Load{}))
	require.Contains(t, tailer.line(load, 118), "recovering")
	require.Contains(t, line, " 60s of 60s", "the load is over")
	write(71*time.Second, histories.NewNote(histories.NoteRecovery))
	require.Contains(t, tailer.line(load, 118), "final reads")
	fault.F, fault.Fault = histories.Inject, strings.Repeat("x", 300)
	write(72*time.Second, fault)
	require.LessOrEqual(t, len(tailer.line(load, 118)), 118, "the line must fit the terminal")
}

// If a fault is injected twice, a heal ends the injection with the matching ID, regardless of the
// nodes that it names.
func TestTailerMatchesHealsByInjectionID(t *testing.T) {
	var tailer historyTailer
	add := func(op histories.Op) { tailer.add(&op) }
	add(histories.New(histories.Invoke, 0, histories.Send))
	add(histories.NewInject("slow", histories.Event{Strike: 1, Harm: histories.HarmNone}, "n1"))
	add(histories.NewInject("slow", histories.Event{Strike: 2, Harm: histories.HarmNone}, "n2"))
	require.Equal(t, []string{"slow n1", "slow n2"}, tailer.activeFaults())
	add(histories.NewHeal("slow", 1))
	require.Equal(t, []string{"slow n2"}, tailer.activeFaults())
	missed := histories.NewInject("wipe", histories.Event{Strike: 3, Harm: histories.HarmDisk})
	missed.Err = "no leader"
	add(missed)
	require.Equal(t, []string{"slow n2"}, tailer.activeFaults())
}

// A history that is still being recorded ends in preallocated space. Every line must be counted,
// however long it is.
func TestTailerHandlesPreallocationAndLongLines(t *testing.T) {
	path := filepath.Join(t.TempDir(), histories.HistoryFile)
	w, err := histories.CreateAppender(path)
	require.NoError(t, err)
	var tailer historyTailer
	defer tailer.close()
	const lines = 3000
	for i := range int64(lines) {
		op := histories.New(histories.OK, 0, histories.Poll)
		op.Index, op.Time = i, i
		for range i % 3 * 2500 {
			op.Msgs = append(op.Msgs, histories.Message{Offset: 1 << 50, Value: 1 << 50})
		}
		if i%100 != 99 {
			op.Msgs = nil
		}
		_, err := w.Write(append(histories.AppendOp(nil, &op), '\n'))
		require.NoError(t, err)
		if i%7 == 0 {
			require.True(t, tailer.read(path))
			require.Equal(t, i+1, tailer.ops.OK)
		}
	}
	require.NoError(t, w.Close())
	require.True(t, tailer.read(path))
	require.EqualValues(t, lines, tailer.ops.OK)
}

func TestLineWidth(t *testing.T) {
	for columns, want := range map[int]int{0: 79, 80: 79, 100: 99, 300: 119} {
		require.Equal(t, want, lineWidth(columns))
	}
}

func TestProgressLineCountsVerdicts(t *testing.T) {
	p := progress{runs: 5, unit: "seeds", verdicts: []string{"valid", "invalid", "valid"}}
	require.Equal(t, "3 of 5 seeds  valid 2  invalid 1", p.line(&historyTailer{}))
}

// On a terminal, the progress line appears after two seconds, and never in the middle of another
// line.
func TestDefaultProgressLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var screen strings.Builder
		tty := report.Terminal{Width: 80}
		a := &app{catalog: experiment.Standard(), stdout: &screen, stderr: &screen, term: tty, errTerm: tty}
		cmd, _, err := a.rootCommand().Find([]string{"check"})
		require.NoError(t, err)
		stop := a.startDefaultProgress(cmd)
		for _, step := range []struct {
			after time.Duration
			write string
		}{{1900 * time.Millisecond, "one\n"}, {200 * time.Millisecond, "tw"}, {time.Second, "o\n"}} {
			<-time.After(step.after)
			require.NoError(t, a.printf("%s", step.write))
		}
		stop()
		require.Equal(t, "one\n\rassay check: 2 s\r                \rtwo\n", screen.String())
	})
}

// With --progress, a check shows its progress immediately, even without a terminal.
func TestCheckShowsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var screen strings.Builder
		a := &app{catalog: experiment.Standard(), stderr: &screen}
		cmd, _, err := a.rootCommand().Find([]string{"check"})
		require.NoError(t, err)
		require.NoError(t, cmd.Flags().Set("progress", "true"))
		stop := a.startDefaultProgress(cmd)
		a.checkProgressFunc()("reading", 1, 4)
		require.Equal(t, "\rreading: 25 %", screen.String())
		<-time.After(progressInterval + time.Millisecond)
		_, err = a.catalog.Judge(t.Context(), "../histories/corpus/bad/unseen.jsonl", experiment.JudgeOptions{Progress: a.checkProgressFunc()})
		require.NoError(t, err)
		<-time.After(progressInterval)
		stop()
		require.Equal(t, "\rreading: 25 %\rjudging: 100 %\r              \r", screen.String())
	})
}

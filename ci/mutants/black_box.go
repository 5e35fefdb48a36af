// This file checks a simulated run as a black box: with only the evidence that assay would have of
// a user's server.

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay/replaytest"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
)

// runChecker checks the run in a directory.
type runChecker func(ctx context.Context, dir string) (*judge.Summary, error)

// checkBlackBox checks the black-box view of a run, which it writes to a subdirectory.
func checkBlackBox(ctx context.Context, dir string) (*judge.Summary, error) {
	run, err := readRun(dir)
	if err != nil {
		return nil, err
	}
	h := replaytest.Outside(run)
	for i := range h {
		h[i] = withoutInternalEvidence(h[i])
	}
	return checkWithoutEventLogs(ctx, h, dir, filepath.Join(dir, blackBoxDir))
}

const blackBoxDir = "black-box"

// readRun reads the history and the event log of a run.
func readRun(dir string) (*recorded.Run, error) {
	stored, err := histories.OpenRun(dir)
	if err != nil {
		return nil, err
	}
	h, _, err := histories.ReadFile(stored.Recorded(histories.HistoryFile))
	if err != nil {
		return nil, err
	}
	events, err := stored.ReadNodeEvents()
	if err != nil {
		return nil, err
	}
	return recorded.Of(h).WithNodes(events), nil
}

// withoutInternalEvidence removes from an op what only the simulation or the reference broker
// reports. The op keeps its index and time, so that the run's other files still match the history.
func withoutInternalEvidence(op histories.Op) histories.Op {
	if isInternalNote(&op) {
		blank := histories.NewNote(histories.NoteSeen) // no checker reads it
		blank.Index, blank.Time = op.Index, op.Time
		return blank
	}
	if op.Event != nil {
		event := *op.Event
		event.Held = nil // no other system reports its replicas' flushed and committed offsets
		op.Event = &event
	}
	return op
}

func isInternalNote(op *histories.Op) bool {
	if op.F != histories.Note {
		return false
	}
	// The simulation records its own assertions as panics, such as unsynced bytes after a shutdown.
	// Only a real panic would appear in a server's output.
	isAssertion := op.Fault == histories.NotePanic && !strings.HasPrefix(op.Err, "panic: ")
	isAboutReplicaOffsets := op.Fault == histories.NoteContradiction
	return isAssertion || isAboutReplicaOffsets
}

// checkWithoutEventLogs copies a run without its event log, replaces its history with h, and checks
// the copy. It keeps every other file, because the harness records those for any system.
func checkWithoutEventLogs(ctx context.Context, h histories.History, from, to string) (*judge.Summary, error) {
	var history bytes.Buffer
	if err := errors.Join(histories.Write(&history, h), os.RemoveAll(to)); err != nil {
		return nil, err
	}
	if err := copyRunExcept(from, to, histories.EventsFile, histories.HistoryFile); err != nil {
		return nil, err
	}
	if err := writeFile(filepath.Join(to, histories.HistoryFile), history.Bytes()); err != nil {
		return nil, err
	}
	if err := unlistEvidence(to); err != nil {
		return nil, err
	}
	res, err := experiment.Standard().Judge(ctx, filepath.Join(to, histories.HistoryFile), experiment.JudgeOptions{})
	if err != nil {
		return nil, err
	}
	return &res.Summary, nil
}

// unlistEvidence edits a run's manifest, so that a check does not miss the event log.
func unlistEvidence(dir string) error {
	run, err := histories.OpenRun(dir)
	if err != nil {
		return err
	}
	var m map[string]json.RawMessage
	if err := run.ReadJSON(histories.ManifestFile, &m); errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	m["evidence"] = json.RawMessage("{}")
	return run.WriteJSON(histories.ManifestFile, &m)
}

// copyRunExcept copies a run directory without the named files, whether or not they are compressed.
func copyRunExcept(from, to string, omitted ...string) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		source, dest := filepath.Join(from, entry.Name()), filepath.Join(to, entry.Name())
		switch {
		case slices.Contains(omitted, strings.TrimSuffix(entry.Name(), ".gz")):
		case entry.IsDir():
			err = os.CopyFS(dest, os.DirFS(source))
		default:
			err = copyFile(source, dest)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func copyFile(from, to string) error {
	content, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return writeFile(to, content)
}

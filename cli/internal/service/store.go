package service

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/assay-project/assay/cli/internal/service/view"
	"github.com/assay-project/assay/histories"
)

// A saved run has these files, the HTML report, and the service's logs.
const (
	ResultFile   = "service.json"   // a view.Result, and the times of the logs
	messagesFile = "messages.jsonl" // a view.Message for each input
)

// savedResult is the content of ResultFile.
type savedResult struct {
	view.Result
	LogMarks json.RawMessage `json:"log_marks,omitempty"`
}

func (d *driver) save(r *view.Result) error {
	var messages []view.Message
	var lines, page bytes.Buffer
	for _, e := range d.collectEvidence() {
		m := d.messageTimeline(&e)
		if err := json.NewEncoder(&lines).Encode(m); err != nil {
			return err
		}
		messages = append(messages, m)
	}
	marks, err := json.Marshal(d.procs.logMarks())
	if err != nil {
		return err
	}
	recording := view.Recording{Result: r, Messages: messages, Files: os.DirFS(d.dir.Dir()), LogMarks: marks}
	if err := recording.HTML(context.WithoutCancel(d.ctx), &page); err != nil {
		return err
	}
	return errors.Join(d.dir.WriteFile(messagesFile, lines.Bytes()), d.dir.WriteFile(histories.ReportFile, page.Bytes()),
		d.dir.WriteJSON(ResultFile, savedResult{*r, marks}))
}

// IsRun reports whether a directory is a saved service test.
func IsRun(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, ResultFile))
	return err == nil
}

// ReadResult reads the result of a saved run.
func ReadResult(dir string) (*view.Result, error) {
	saved, err := readSavedResult(dir)
	if err != nil {
		return nil, err
	}
	return &saved.Result, nil
}

func readSavedResult(dir string) (*savedResult, error) {
	path := filepath.Join(dir, ResultFile)
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var r savedResult
	if err := json.Unmarshal(content, &r); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if r.Verdict == "" {
		return nil, fmt.Errorf("%s is not the result of a service test", path)
	}
	r.Run = dir
	return &r, nil
}

// ReadMessage reads one input of a saved run, by its ID or by "m-" and its sequence number.
func ReadMessage(dir, id string) (*view.Message, error) {
	messages, err := readMessages(dir)
	for i := range messages {
		if id == messages[i].ID || id == fmt.Sprint("m-", i+1) {
			return &messages[i], nil
		}
	}
	if err != nil {
		return nil, err
	}
	return nil, fmt.Errorf("the run has no message %s (want an ID, or 1 to %d)", id, len(messages))
}

// ReadRecording reads a saved run. Its logs are read on demand.
func ReadRecording(dir string) (*view.Recording, error) {
	saved, err := readSavedResult(dir)
	if err != nil {
		return nil, err
	}
	messages, err := readMessages(dir)
	if err != nil {
		return nil, err
	}
	return &view.Recording{Result: &saved.Result, Messages: messages, Files: os.DirFS(dir), LogMarks: saved.LogMarks}, nil
}

// readMessages returns the inputs of a saved run, up to any error.
func readMessages(dir string) (messages []view.Message, err error) {
	file, err := os.Open(filepath.Join(dir, messagesFile))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	for lines := json.NewDecoder(file); ; {
		var m view.Message
		switch err := lines.Decode(&m); {
		case errors.Is(err, io.EOF):
			return messages, nil
		case err != nil:
			return messages, fmt.Errorf("%s: %w", file.Name(), err)
		}
		messages = append(messages, m)
	}
}

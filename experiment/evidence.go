// Lists the evidence that a run recorded beside its history, and finds out later whether it is intact.

package experiment

import (
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// evidenceFiles are the files without which a check still works, but finds less. The history is not among
// them: its own indexes and final notes show whether it is complete.
var evidenceFiles = [...]string{disktrace.FileName, histories.EventsFile}

// listEvidence returns the value of harness.Manifest.Evidence for a finished run.
func listEvidence(run *histories.Run) (map[string]string, error) {
	listed := make(map[string]string)
	for _, name := range evidenceFiles {
		switch sum, err := checksum(run.Recorded(name)); {
		case err == nil:
			listed[name] = sum
		case !errors.Is(err, os.ErrNotExist):
			return nil, err
		}
	}
	return listed, nil
}

// checksum returns the SHA-256 of a file's uncompressed contents.
func checksum(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	var contents io.Reader = f
	if strings.HasSuffix(path, histories.PackedSuffix) {
		if contents, err = gzip.NewReader(f); err != nil {
			return "", err
		}
	}
	hash := sha256.New()
	_, err = io.Copy(hash, contents)
	return hex.EncodeToString(hash.Sum(nil)), err
}

// requireEvidence keeps a stored run from passing if evidence that it recorded is missing or damaged. m is nil
// if the run has no manifest.
func requireEvidence(res *Result, run *histories.Run, m *harness.Manifest) {
	if m == nil {
		res.MarkInconclusive(judge.ReasonMissingEvidence, "the run's "+histories.ManifestFile+" is missing")
		return
	}
	for _, name := range evidenceFiles {
		if problem := evidenceProblem(res, run, m, name); problem != "" {
			res.MarkInconclusive(judge.ReasonMissingEvidence, "the run recorded "+name+", but "+problem)
		}
	}
}

// hasRunFiles reports whether a directory has a file, other than the history, that only a run writes.
func hasRunFiles(run *histories.Run) bool {
	exists := func(name string) bool { return fileExists(run.Recorded(name)) }
	return exists(histories.ManifestFile) || exists(histories.VerdictFile) || slices.ContainsFunc(evidenceFiles[:], exists)
}

func evidenceProblem(res *Result, run *histories.Run, m *harness.Manifest, name string) string {
	const missing, damaged = "that file is missing", "that file is damaged"
	path := run.Recorded(name)
	switch {
	case !fileExists(path) && wasRecorded(run, m, name):
		return missing
	case name == disktrace.FileName && disktrace.Of(res.run).Damaged:
		return damaged
	}
	if want, isListed := m.Evidence[name]; isListed {
		if sum, err := checksum(path); err != nil || sum != want {
			return damaged
		}
	}
	return ""
}

func fileExists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// wasRecorded reports whether a run had an evidence file. For a run without a list, the stored verdict shows
// whether the file was used.
func wasRecorded(run *histories.Run, m *harness.Manifest, name string) bool {
	if m.Evidence != nil {
		return m.Evidence[name] != ""
	}
	var stored struct {
		Summary struct {
			Exit             int
			Acknowledgements checker.Acknowledgements
			Rules            []json.RawMessage
		}
	}
	if run.ReadJSON(histories.VerdictFile, &stored) != nil {
		return false
	}
	if name == histories.EventsFile { // passing runs were often archived without it
		return len(stored.Summary.Rules) > 0 && stored.Summary.Exit == judge.ExitInvalid
	}
	acks := stored.Summary.Acknowledgements
	wereCounted := acks.Measured > 0 || acks.Unconfirmed > 0
	wereDisproved := acks.Early+acks.EarlyReads > 0 && ranOnAssayDisks(m)
	return wereCounted || wereDisproved
}

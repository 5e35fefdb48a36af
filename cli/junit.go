// This file names the test cases of --junit, and records a command's error there.

package cli

import (
	"bytes"
	"errors"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/output/secret"
)

// junitPending is the error in the JUnit file of a command that has not finished.
const junitPending = "the command ended without a result; see its output"

// junitSubject names a command and its input. It is part of the class name, because GitLab merges the
// files of a job, and keeps only the first of the test cases with one class and name.
func junitSubject(cmd *cobra.Command) string {
	args := cmd.Flags().Args()
	if cmd.Name() == "service" { // its arguments are the user's program
		args = nil
	}
	words := append([]string{commandName(cmd)}, args...)
	for _, name := range []string{"as", "sent", "read", "in", "target", "mode", "workload"} {
		if flag := cmd.Flags().Lookup(name); flag != nil && flag.Changed {
			words = append(words, name+"="+flag.Value.String())
		}
	}
	return strings.Join(new(secret.Set).HideWords(words), " ")
}

// writeJUnitError writes a command's error to the file that --junit names. It keeps a result that the
// command has written. hasStarted is false after a usage error, when any result there is an earlier one.
func writeJUnitError(cmd *cobra.Command, hasStarted bool, failure error) error {
	flag := cmd.Flags().Lookup("junit")
	if flag == nil {
		return nil
	}
	f := gateFlags{junit: flag.Value.String(), subject: junitSubject(cmd)}
	var content []byte
	if info, err := os.Stat(f.junit); err == nil && info.Mode().IsRegular() {
		content, _ = os.ReadFile(f.junit) // an unreadable file is left alone
	}
	isStale := !hasStarted && bytes.HasPrefix(content, []byte("<")) && bytes.Contains(content, []byte("<testsuite"))
	if !isStale && !bytes.Contains(content, []byte(junitPending)) {
		return nil
	}
	var s judge.Summary
	s.Fail(errors.New(oneLine(failure)))
	return f.writeJUnit(&s)
}

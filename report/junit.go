package report

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"io"
	"strings"
)

// JUnitSuites is the root of a JUnit XML document with several suites.
type JUnitSuites struct {
	XMLName xml.Name `xml:"testsuites"`
	Suites  []JUnitSuite
}

// JUnitSuite is a test suite in JUnit XML. Set Name, and let Add fill the other fields.
type JUnitSuite struct {
	XMLName  xml.Name `xml:"testsuite"`
	Name     string   `xml:"name,attr"`
	Tests    int      `xml:"tests,attr"`
	Failures int      `xml:"failures,attr"`
	Errors   int      `xml:"errors,attr"`
	Skipped  int      `xml:"skipped,attr"`
	// Properties and Output are optional.
	Properties *junitProperties `xml:"properties"`
	Cases      []junitCase      `xml:"testcase"`
	Output     string           `xml:"system-out,omitempty"`

	class string // the cases' class name; the default is Name
}

type junitProperties struct {
	All []junitProperty `xml:"property"`
}

type junitProperty struct {
	Name  string `xml:"name,attr"`
	Value string `xml:"value,attr"`
}

type junitCase struct {
	Name    string       `xml:"name,attr"`
	Class   string       `xml:"classname,attr"`
	Seconds string       `xml:"time,attr,omitempty"`
	Failure *JUnitReason `xml:"failure"`
	Error   *JUnitReason `xml:"error"`
	Skipped *JUnitReason `xml:"skipped"`
	Output  string       `xml:"system-out,omitempty"`
}

// JUnitReason explains the result of a test case.
type JUnitReason struct {
	Message string `xml:"message,attr"`
	Details string `xml:",chardata"`
}

// Add adds a test case; seconds may be empty. An unknown result is an error, because JUnit has no
// such status and it must not count as a success. The element's text repeats the message, because
// GitLab shows only the text. A passing case with a message has that text as its output.
func (s *JUnitSuite) Add(name, seconds string, status RowStatus, reason JUnitReason) {
	c := junitCase{Name: name, Class: cmp.Or(s.class, s.Name), Seconds: seconds}
	reason.Details = strings.TrimSpace(reason.Message + "\n" + reason.Details)
	switch status {
	case RowPass:
		if reason.Message != "" {
			c.Output = reason.Details
		}
	case RowFail:
		c.Failure = &reason
		s.Failures++
	case RowUnsupported, RowTodo:
		c.Skipped = &reason
		s.Skipped++
	default:
		c.Error = &reason
		s.Errors++
	}
	s.Tests++
	s.Cases = append(s.Cases, c)
}

// WriteJUnit writes a JUnit XML document.
func WriteJUnit[T JUnitSuite | JUnitSuites](w io.Writer, root T) error {
	b, err := xml.MarshalIndent(root, "", " ")
	if err == nil {
		_, err = fmt.Fprintf(w, "%s%s\n", xml.Header, b)
	}
	return err
}

// JUnit writes the matrix as JUnit XML, with a test case for each row.
func (s *Matrix) JUnit(w io.Writer) error {
	suite := JUnitSuite{Name: "assay matrix " + s.Env}
	for i := range s.Rows {
		r := &s.Rows[i]
		suite.Add(r.ID+" "+r.What, fmt.Sprintf("%.3f", float64(r.WallMS)/1000), r.Status, JUnitReason{
			Message: string(r.Status) + ": " + r.Reason,
			Details: fmt.Sprintf("expected: %s\ngot: %s\nruns: %v\n", r.Expected, r.Got, r.Runs),
		})
	}
	return WriteJUnit(w, suite)
}

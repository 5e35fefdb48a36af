package report

import (
	"encoding/xml"
	"fmt"
	"io"
)

// junitSuite is the form that CI systems read.
type junitSuite struct {
	XMLName  xml.Name    `xml:"testsuite"`
	Name     string      `xml:"name,attr"`
	Tests    int         `xml:"tests,attr"`
	Failures int         `xml:"failures,attr"`
	Errors   int         `xml:"errors,attr"`
	Skipped  int         `xml:"skipped,attr"`
	Cases    []junitCase `xml:"testcase"`
}

type junitCase struct {
	Name    string     `xml:"name,attr"`
	Class   string     `xml:"classname,attr"`
	Seconds string     `xml:"time,attr"`
	Failure *junitText `xml:"failure"`
	Error   *junitText `xml:"error"`
	Skipped *junitText `xml:"skipped"`
}

type junitText struct {
	Message string `xml:"message,attr"`
	Text    string `xml:",chardata"`
}

// JUnit writes the matrix as JUnit XML. An unknown row is an error there, since it is no success.
func (s *Matrix) JUnit(w io.Writer) error {
	suite := junitSuite{Name: "assay matrix " + s.Env, Tests: len(s.Rows), Failures: s.Fail, Errors: s.Error + s.Unknown, Skipped: s.Unsupported + s.Todo}
	for i := range s.Rows {
		r := &s.Rows[i]
		c := junitCase{Name: r.ID + " " + r.What, Class: suite.Name, Seconds: fmt.Sprintf("%.3f", float64(r.WallMS)/1000)}
		text := &junitText{Message: string(r.Status) + ": " + r.Reason, Text: fmt.Sprintf("expected: %s\ngot: %s\nruns: %v\n", r.Expected, r.Got, r.Runs)}
		switch r.Status {
		case RowPass:
		case RowFail:
			c.Failure = text
		case RowUnsupported, RowTodo:
			c.Skipped = text
		default:
			c.Error = text
		}
		suite.Cases = append(suite.Cases, c)
	}
	text, err := xml.MarshalIndent(suite, "", " ")
	if err == nil {
		_, err = fmt.Fprintf(w, "%s%s\n", xml.Header, text)
	}
	return err
}

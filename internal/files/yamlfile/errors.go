package yamlfile

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// Error is a mistake at a line of the input.
type Error struct {
	Line    int // from 1
	Problem string
	Syntax  bool // the input is not YAML
}

func (e *Error) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Problem) }

func errorAt(line int, format string, args ...any) *Error {
	return &Error{Line: line, Problem: fmt.Sprintf(format, args...)}
}

// These patterns parse the YAML library's error messages, because its errors have no structured
// fields.
var (
	position     = regexp.MustCompile(`^(?:yaml: )?(?:line (\d+): )?`)
	unknownField = regexp.MustCompile(`(?s)^field (.*) not found in type `)
	wrongType    = regexp.MustCompile(`(?s)^cannot unmarshal (\S+).* into \*?(.+)$`)
)

func parseLibraryError(message string) *Error {
	m := position.FindStringSubmatch(message)
	line, _ := strconv.Atoi(m[1])
	return &Error{Line: max(line, 1), Problem: message[len(m[0]):]}
}

// decodeError rewords a type error, which names Go types and quotes the value.
func decodeError(err error) error {
	mismatch, ok := errors.AsType[*yaml.TypeError](err)
	if !ok {
		return err // from the caller's UnmarshalYAML
	}
	e := parseLibraryError(mismatch.Errors[0])
	if m := unknownField.FindStringSubmatch(e.Problem); m != nil {
		e.Problem = fmt.Sprintf("unknown key %q", keyName(m[1]))
	} else if m := wrongType.FindStringSubmatch(e.Problem); m != nil {
		e.Problem = "want " + describeType(m[2]) + ", not " + describeTag(m[1])
	}
	return e
}

var identifier = regexp.MustCompile(`^[\pL\d_.<-]{0,80}`)

// keyName shortens a key to its first word for an error message. The rest may be a secret, because
// a missing space makes "password:secret" one key.
func keyName(key string) string {
	if name := identifier.FindString(key); name != key {
		return name + "..."
	}
	return key
}

func describeType(goType string) string {
	switch {
	case strings.HasPrefix(goType, "[]"):
		return "a list"
	case strings.HasPrefix(goType, "int"), strings.HasPrefix(goType, "uint"):
		return "a whole number"
	case strings.HasPrefix(goType, "float"):
		return "a number"
	case goType == "bool":
		return "true or false"
	case goType == "string":
		return "text"
	case goType == "time.Duration":
		return "a duration such as 30s"
	}
	return "key: value pairs"
}

func describeTag(tag string) string {
	switch tag {
	case "!!seq":
		return "a list"
	case "!!map":
		return "key: value pairs"
	case "!!int", "!!float":
		return "this number"
	case "!!bool":
		return "true or false"
	}
	return "this text"
}

func syntaxError(text string, err error) *Error {
	e := parseLibraryError(err.Error())
	e.Syntax = true
	if strings.Contains(e.Problem, "UTF-8") {
		e.Line = 1 + slices.IndexFunc(strings.Split(text, "\n"), func(line string) bool { return !utf8.ValidString(line) })
		e.Problem = "invalid UTF-8 (save the file as UTF-8)"
		return e
	}
	if line, ok := locateSyntaxError(text); ok {
		e.Line = line
	}
	if strings.HasPrefix(e.Problem, "unknown anchor") { // its name may be an unquoted password
		e.Problem = "a value that starts with * refers to no anchor (quote it)"
	} else if line, cause := findCopyPasteMistake(text, e.Line); cause != "" {
		e.Line, e.Problem = line, cause
	}
	return e
}

// locateSyntaxError finds the line of a syntax error: the end of the shortest prefix that fails in
// the same way. The library gives the start of the enclosing block, or no line.
func locateSyntaxError(text string) (line int, ok bool) {
	// A blank line 0 makes the messages comparable: the library treats its first line specially.
	text = "\n" + text
	message, consumed := firstError(text)
	lines := strings.SplitAfter(text, "\n")
	// Each probe parses the input again, so only the last lines that the parser read are searched.
	const window = 255
	last := strings.Count(strings.TrimSuffix(text[:consumed], "\n"), "\n")
	first := max(last-window, 0)
	offset := sort.Search(last-first, func(i int) bool {
		// A prefix that ends within brackets fails at its end. The padding moves that past the real error.
		got, _ := firstError(strings.Join(lines[:first+i+1], "") + strings.Repeat("\n", window+1))
		return got == message
	})
	return first + offset, offset > 0
}

// firstError parses text up to its first error, which may be io.EOF.
func firstError(text string) (message string, consumed int) {
	r := strings.NewReader(text)
	for decoder := yaml.NewDecoder(r); ; {
		if err := decoder.Decode(new(yaml.Node)); err != nil {
			return err.Error(), len(text) - r.Len()
		}
	}
}

var bareIPv6 = regexp.MustCompile(`\s\[[\da-fA-F]*:[\da-fA-F:]+\]:`)

// findCopyPasteMistake looks for a cause that the parser cannot name, on the line of a syntax error
// and on the last line before it that has content.
func findCopyPasteMistake(text string, errorLine int) (line int, cause string) {
	lines := strings.Split(text, "\n")
	examined := 0
	for line = min(errorLine, len(lines)); line > 0 && examined < 2; line-- {
		switch content := strings.TrimLeft(lines[line-1], " \r"); {
		case content == "" || content[0] == '#':
			continue
		case content[0] == '\t':
			return line, "it is indented with a tab (use spaces)"
		case strings.HasPrefix(content, "```"):
			return line, "it is a Markdown fence (remove it)"
		case strings.Contains(content, "\u00a0"):
			return line, "it has a no-break space (use a plain one)"
		case bareIPv6.MatchString(content):
			return line, `an IPv6 address needs quotes: "[::1]:9092"`
		}
		examined++
	}
	return 0, ""
}

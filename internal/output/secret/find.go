// This file recognizes secrets by their context: a name that says so, or a place in a URL or a command.

package secret

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// A secret's name ends with one of these words. So "password-file" and "token.ttl" are not secrets.
const (
	nameWords  = `password|passwd|passphrase|pwd|secret|token|credential|credentials`
	nameEnding = `(?:` + nameWords + `|(?:\b|_)(?:pass|pw)|(?:secret|access|api|license|private|account|auth)[_.-]?key)`
)

// The parts of the patterns. A zero byte separates the words of a command that no shell splits.
const (
	blanks    = `[ \t]+`
	quoted    = `"((?:[^"\\\n\x00]|\\.)+)"|'([^'\n\x00]+)'|\\"([^"\n\x00]+)\\"`
	bare      = `([^\s\x00"'=\\][^\s\x00"']*)`
	value     = `(?:` + quoted + `|` + bare + `)`
	nextWord  = `(?:\x00([^\x00-][^\x00]*)|` + blanks + `(?:` + quoted + `|([^\s\x00"'-][^\s\x00"']*)))`
	untilFlag = `(?:[ \t\x00][^|;&\n]*?)?[ \t\x00]` // from a program's name to one of its flags
)

func lazyPatterns(patterns ...string) func() []*regexp.Regexp {
	return sync.OnceValue(func() (all []*regexp.Regexp) {
		for _, p := range patterns {
			all = append(all, regexp.MustCompile(p))
		}
		return all
	})
}

func lazyPattern(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}

var (
	// settingPatterns capture a secret that may be followed by other settings, as in a DSN.
	settingPatterns = lazyPatterns(
		`(?i)`+nameEnding+`["']?[ \t]*=[ \t]*(?:\{([^{}\n\x00]+)\}|`+value+`)`,
		`(?i)`+nameEnding+`(?:["']?:`+blanks+`|":)(?:`+quoted+`|([^\s\x00"'|>&*!#{\[][^\s\x00"']*))`,
		`(?i)(?:--?[\w.-]*`+nameEnding+`|\b(?:requirepass|masterauth))`+nextWord,
		`(?i)(?:--[\w.-]*`+nameEnding+`|--requirepass|--masterauth)["']?,[ \t]*(?:`+quoted+`|([^\s\x00"'-][^\s\x00"']*))`, // a YAML list
		`(?i)\bauthorization["']?[=:][ \t]*["']?(?:bearer|basic|token)`+blanks+bare,
		`(?i)\b(?:password|identified by)`+blanks+`'([^'\n\x00]+)'`, // SQL
	)
	// exactPatterns capture exactly a secret.
	exactPatterns = lazyPatterns(
		`://[^\s\x00/:@"']*:((?:[^\s\x00":]|:[^\s\x00"/])+)@`,
		`\b(?:nats|tls|rediss?|https?)://([^\s\x00/:@"']+)@`, // the user name is a token
		`(?:^|[\s\x00="'])[\w.-]+:([^\s\x00/"][^\s\x00"]*?)@(?:tcp\(|unix\(|/|[\w.-]+:\d+\b)`,
		`\bjdbc:oracle:\w+:\w+/([^\s\x00"]+)@`,
		`(?:^|\x00)(?:-u|--user)[\x00=][^\s\x00:]+:([^\x00\n]+)`,
		`\b(?:curl|etcdctl|assay)`+untilFlag+`(?:-u|--user)[ \t=]+["']?[^\s\x00:]+:`+bare,
		`\b(?:mysql|mariadb|sshpass)[\w-]*`+untilFlag+`-p`+value,
		`\b(?:sshpass|mongo(?:sh|dump|export)?|cqlsh|rabbitmqadmin)`+untilFlag+`-p`+nextWord,
		`\b(?:redis|valkey)-cli`+untilFlag+`-a`+nextWord,
		`\b(?:sqlcmd|mosquitto_\w+)`+untilFlag+`-P`+nextWord,
	)
	// wholeSetting captures the value of a word or a line that has only one setting.
	wholeSetting = lazyPattern(`(?im)(?:^|\x00)[ \t]*[\w.=-]*` + nameEnding + `=([^\x00\r\n"'{][^\x00\r\n]*)`)
	nextSetting  = lazyPattern(`[;&,]\s*[\w. -]+=|&&`)
	secretName   = lazyPattern(`(?i)` + nameEnding + `$`)
	// reference matches a value that only says where the secret is.
	reference = lazyPattern(`\{\{|\}\}|^\$\(|^\$\{?[A-Z_][A-Z0-9_]*\}?$|^\$\{(?:env|file):`)
	// portAndPath matches what follows the host of a URL without a password.
	portAndPath = lazyPattern(`^\d+[/,]`)
)

// IsName reports whether the name of an option or a variable says that its value is a secret.
func IsName(name string) bool {
	lower := strings.ToLower(name)
	for word := range strings.SplitSeq(nameWords+"|pass|pw|key", "|") { // much faster than the pattern alone
		if strings.HasSuffix(lower, word) {
			return secretName().MatchString(name)
		}
	}
	return false
}

// span is the position of a secret in a text.
type span struct{ from, to int }

// find returns the secrets in a text, in order and without overlaps.
func find(text string) (all []span) {
	if !strings.ContainsAny(text, "=: \t\x00") {
		return nil
	}
	add := func(s span) {
		v := text[s.from:s.to]
		followsSwitch := strings.HasSuffix(text[:s.from-1], "-no-password")
		if !isHarmless(v) && !reference().MatchString(v) && !portAndPath().MatchString(v) && !followsSwitch {
			all = append(all, s)
		}
	}
	for _, s := range captures(text, exactPatterns()...) {
		add(s)
	}
	for _, s := range captures(text, settingPatterns()...) {
		add(withoutNextSetting(text, s))
	}
	return merge(all)
}

// findInWords is find for the words of a command, or the lines of a properties file. A value there
// needs no quotes, even if it has blanks.
func findInWords(text string) []span {
	all := find(text)
	for _, s := range captures(text, wholeSetting()) {
		v := text[s.from:s.to]
		isShellCommand := strings.HasSuffix(text[:s.from-1], "PASSWORD") || strings.HasSuffix(text[:s.from-1], "_PWD")
		if !isShellCommand && !strings.Contains(v, "=") && !isHarmless(v) && !reference().MatchString(v) {
			all = append(all, s)
		}
	}
	return merge(all)
}

// captures returns the first group that took part in each match.
func captures(text string, patterns ...*regexp.Regexp) (all []span) {
	for _, p := range patterns {
		for from := 0; ; {
			match := p.FindStringSubmatchIndex(text[from:])
			if match == nil {
				break
			}
			i := 2 + slices.IndexFunc(match[2:], func(position int) bool { return position >= 0 })
			s := span{from + match[i], from + match[i+1]}
			all = append(all, s)
			from = max(s.from+1, withoutNextSetting(text, s).to) // the rest of the match may have another secret
		}
	}
	return all
}

// withoutNextSetting ends a value without quotes where the next setting begins.
func withoutNextSetting(text string, s span) span {
	if isEnclosed := strings.ContainsAny(text[s.from-1:s.from], "\"'{\x00"); isEnclosed {
		return s
	}
	lineEnd := s.to + strings.IndexAny(text[s.to:]+"\n", "\n\x00")
	if next := nextSetting().FindStringIndex(text[s.from:lineEnd]); next != nil {
		s.to = min(s.to, s.from+next[0])
	}
	s.to = s.from + len(strings.TrimRight(text[s.from:s.to], ",;)]}"))
	return s
}

func merge(all []span) (merged []span) {
	slices.SortFunc(all, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	for _, s := range all {
		if last := len(merged) - 1; last >= 0 && s.from <= merged[last].to {
			merged[last].to = max(merged[last].to, s.to)
		} else {
			merged = append(merged, s)
		}
	}
	return merged
}

// isHarmless reports whether a value is a switch or names a file, as in ALLOW_EMPTY_PASSWORD=yes and PWD=/home.
func isHarmless(value string) bool {
	if filepath.IsAbs(value) {
		_, err := os.Stat(value)
		return err == nil
	}
	return slices.Contains([]string{"", "yes", "no", "true", "false", "on", "off", "none", "null"}, strings.ToLower(value))
}

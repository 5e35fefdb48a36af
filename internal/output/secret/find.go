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
	"unicode"
)

// A secret's name ends with one of these words. So "password-file" and "token.ttl" are not secrets.
const (
	nameWords  = `password|passwd|passphrase|pwd|secret|token|credential|credentials`
	shortWords = `(?:\b|_|db)(?:pass|pw)|(?-i:[a-z\d]P(?:ass|w))` // but not "bypass"
	nameEnding = `(?:` + nameWords + `|` + shortWords + `|(?:secret|access|api|license|private|account|auth)[_.-]?key)`
)

// The parts of the patterns. A zero byte separates the words of a command that no shell splits.
const (
	blanks      = `[ \t]+`
	quoted      = `"((?:[^"\\\n\x00]|\\.)+)"|'([^'\n\x00]+)'|\\"([^"\n\x00]+)\\"`
	bare        = `([^\s\x00"'=\\][^\s\x00"']*)`
	value       = `(?:` + quoted + `|` + bare + `)`
	nextWord    = `(?:\x00([^\x00-][^\x00]*)|` + blanks + `(?:` + quoted + `|([^\s\x00"'-][^\s\x00"']*)))`
	pemKeyStart = `-----BEGIN [A-Z ]*PRIVATE KEY[A-Z ]*-----`
	untilFlag   = `(?:[ \t\x00][^|;&\n]*?)?[ \t\x00]` // from a program's name to one of its flags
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
		`(?i)(?:--?[\w.-]*`+nameEnding+`|--auth|\b(?:requirepass|masterauth))`+nextWord,
		`(?i)(?:--[\w.-]*`+nameEnding+`|--requirepass|--masterauth)["']?,[ \t]*(?:`+quoted+`|([^\s\x00"'-][^\s\x00"']*))`, // a YAML list
		`(?i)\bauthorization["']?[=:][ \t]*["']?(?:bearer|basic|token)`+blanks+bare,
		`(?i)\b(?:password|identified by)`+blanks+`'([^'\n\x00]+)'`, // SQL
	)
	// exactPatterns capture exactly a secret.
	exactPatterns = lazyPatterns(
		`(?s)(`+pemKeyStart+`.+?-----END [A-Z ]+-----)`,
		`\buser_\w+="([^"\n\x00]+)"`,                         // JAAS
		`\b(?:nats|tls|rediss?|https?)://([^\s\x00/:@"']+)@`, // the user name is a token
		`(?:^|[\s\x00="'])[\w.@-]+:([^\s\x00/"][^\s\x00"]*?)@(?:tcp\(|unix\(|/)`,
		`(?:^|[\s\x00="'])[\w.-]+:([^\s\x00/"][^\s\x00"]*?)@[\w.-]+:\d+\b`,
		`\bjdbc:oracle:\w+:\w+/([^\s\x00"]+)@`,
		`(?:^|\x00)(?:-u|--user)[\x00=][^\s\x00:]+:([^\x00\n]+)`,
		`\b(?:curl|etcdctl|assay)`+untilFlag+`(?:-u|--user)[ \t=]+["']?[^\s\x00:]+:`+bare,
		`\b(?:mysql|mariadb|sshpass)[\w-]*`+untilFlag+`-p`+value,
		`\b(?:sshpass|mongo(?:sh|dump|export)?|cqlsh|rabbitmqadmin)`+untilFlag+`-p`+nextWord,
		`\b(?:redis|valkey)-cli`+untilFlag+`-a`+nextWord,
		`\b(?:sqlcmd|mosquitto_\w+)`+untilFlag+`-P`+nextWord,
	)
	// wholeSetting captures the value of a word or a line that has only one setting.
	wholeSetting = lazyPattern(`(?im)(?:^|\x00)[ \t]*[\w.=-]*` + nameEnding + `(?:[ \t]*=|:[ \t])[ \t]*([^\s\x00"'{|>=][^\x00\r\n]*)`)
	nextSetting  = lazyPattern(`[;&,]\s*[\w. -]+=|&&`)
	secretName   = lazyPattern(`(?i)` + nameEnding + `$`)
	// urlPassword captures the password of a URL, whose user name may be an email address.
	urlPassword = lazyPattern(`://[^\s\x00/:"']*:((?:[^\s\x00":]|:[^\s\x00"/])+)@`)
	// portAndPath matches a URL whose @ is more likely to be in its query, or in the path of a web page.
	portAndPath = lazyPattern(`^(?:https?://[^:]*:\d+/|\w*://[^:]*:\d+(?:/[\w./-]*)?\?[\w.-]+=)`)
	// reference matches a value in a file or a script that only says where the secret is.
	reference = lazyPattern(`^\$\(|^\$\{?[A-Z_][A-Z0-9_]*\}?$|^\$\{(?:env|file):`)
	// scriptFlag matches the end of the words that precede a shell's script.
	scriptFlag = lazyPattern(`(?:sh\x00(?:-\w+\x00)*-\w*c|--break|--heal|--out-command|CMD-SHELL)[\x00=][^\x00]*$`)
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

// syntax says which values of a text only refer to a secret.
type syntax int

const (
	literal   syntax = iota // options, variables and words: none, except in a shell's script
	templated               // words of a target file: also those with a template
	file                    // any file: also the variables of a shell or a configuration
)

// isReference reports whether a value stands for a secret that is kept elsewhere.
func (x syntax) isReference(text string, s span) bool {
	v := text[s.from:s.to]
	isTemplate := x != literal && (strings.Contains(v, "{{") || strings.Contains(v, "}}"))
	isVariable := reference().MatchString(v) && (x == file || scriptFlag().MatchString(text[:s.from]))
	isID := len(v) <= len(messageID) && strings.HasPrefix(text[s.from:], messageID)
	return isTemplate || isVariable || isID || placeholder().FindString(v) == v
}

// messageID is the template with which a service's messages are numbered.
const messageID = "{{.id}}"

// find returns the secrets in a text. They overlap where the end of a value is uncertain.
func (x syntax) find(text string) (all []span) {
	if !strings.ContainsAny(text, "=: \t\x00") {
		return nil
	}
	all = captures(text, exactPatterns()...)
	for _, s := range captures(text, urlPassword()) {
		scheme := strings.TrimRightFunc(text[:strings.LastIndex(text[:s.from], "://")], unicode.IsLetter)
		if !portAndPath().MatchString(text[len(scheme):s.to]) {
			all = append(all, s)
		}
	}
	for _, s := range captures(text, settingPatterns()...) {
		s = withoutNextSetting(text, s)
		if followsSwitch := strings.HasSuffix(text[:s.from-1], "-no-password"); !followsSwitch && !isHarmless(text[s.from:s.to]) {
			all = append(all, s)
		}
	}
	for _, s := range captures(text, wholeSetting()) { // such a value needs no quotes, even if it has blanks
		v := text[s.from:s.to]
		first := span{s.from, s.from + strings.IndexAny(v+" ", " \t")}
		isShellCommand := strings.HasSuffix(text[:s.from], "PASSWORD=") || strings.HasSuffix(text[:s.from], "_PWD=")
		hasMore := isShellCommand || strings.Contains(v, "=") || strings.Contains(v, " #")
		if !hasMore && !isHarmless(v) && !x.isReference(text, first) {
			all = append(all, s)
		}
	}
	for i := range all {
		all[i] = x.beforeAction(text, all[i])
	}
	return slices.DeleteFunc(all, func(s span) bool { return x.isReference(text, s) })
}

// beforeAction returns the literal text with which a template begins, as in "masterauth pw{{end}}". It
// returns all of s if there is none.
func (x syntax) beforeAction(text string, s span) span {
	prefix, _, hasAction := strings.Cut(text[s.from:s.to], "{{")
	if x != literal && hasAction && !isHarmless(prefix) {
		s.to = s.from + len(prefix)
	}
	return s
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
	if isEnclosed := s.from == 0 || strings.ContainsAny(text[s.from-1:s.from], "\"'{\x00"); isEnclosed {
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

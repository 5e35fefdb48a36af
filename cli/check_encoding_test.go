package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCheckEncodingFlags(t *testing.T) {
	const history = "{:process 0 :type :invoke :f :write :value \"\xe4\"}\n{:process 0 :type :ok :f :write :value \"\xe4\"}\n" +
		"{:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value \"\xf6\"}\n"
	asUTF16 := func(latin1 string) string { return strings.Join(strings.Split(latin1, ""), "\x00") + "\x00" }
	writeFiles(t, map[string]string{
		"sent": "id\n\xe4-1\n\xf6-1\nz-1\n", "read": "id\n\xe4-1\nz-1\n", "utf8": "id\nä-1\nz-1\n", "marked": "\ufeffid\nä-1\nz-1\n",
		"utf16": "i\x00d\x00\n\x00\xe4\x00-\x001\x00\n\x00z\x00-\x001\x00\n\x00", "history.edn": history,
		"both":       "event,id\nsent,\xf6-1\nsent,z-1\nread,z-1\n",
		"utf16.edn":  asUTF16(history),
		"utf16.json": asUTF16(`[{"process":0,"type":"invoke","f":"read","value":null},{"process":0,"type":"ok","f":"read","value":0}]`),
		"native":     `{"i":0,"t":1,"type":"info","p":-1,"f":"note"}` + "\n",
	})
	for line, want := range map[string]struct {
		code int
		text string
	}{
		"--sent sent --read read":                                             {1, `sent: line 2: the id "\xe4-1" is not valid text`},
		"--sent sent --read read --encoding Windows-1252":                     {3, "ö-1"},
		"--sent sent --read utf8 --sent-encoding latin1":                      {3, "1 lost; 3 messages sent"},
		"--sent sent --read marked --encoding cp1252":                         {3, "1 lost; 3 messages sent"},
		"--sent sent --read utf16 --encoding cp1252":                          {1, "UTF-16 without a byte order mark"},
		"--sent sent --read utf16 --encoding cp1252 --read-encoding utf-16le": {3, "1 lost; 3 messages sent"},
		"--sent sent --read read --encoding ansi":                             {1, "unknown encoding (want a name such as"},
		"both":                                {1, "--encoding"},
		"both --encoding windows-1252":        {3, "ö-1"},
		"history.edn":                         {1, "is not valid text (name the file's encoding with --encoding)"},
		"history.edn --encoding windows-1252": {3, `"ö"`},
		"utf16 --as register":                 {1, "UTF-16 without a byte order mark: use --encoding"},
		"utf16.edn":                           {1, "use --encoding utf-16le"},
		"utf16.json":                          {1, "use --encoding utf-16le"},
		"utf16.edn --encoding utf-16le":       {3, `"ö"`},
		"utf16.json --encoding utf-16le":      {0, "VALID"},
		"native --encoding gbk":               {1, "--encoding does not apply to an assay history"},
	} {
		got := runCLI(t, append([]string{"check"}, strings.Fields(line)...)...)
		assert.Equal(t, want.code, got.code, line)
		assert.Contains(t, strings.Join(strings.Fields(got.stdout+got.stderr), " "), want.text, line)
	}
}

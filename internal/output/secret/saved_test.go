package secret

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func pemBlock(kind, body string) string {
	return "-----BEGIN " + kind + "-----" + body + "-----END " + kind + "-----"
}

func maskFileContent(t *testing.T, s *Set, content string) string {
	var masked strings.Builder
	w := s.FileWriter(&masked)
	for part := range slices.Chunk([]byte(content), 4096) {
		_, err := w.Write(part)
		require.NoError(t, err)
	}
	require.NoError(t, w.Flush())
	return masked.String()
}

func TestMasksUnknownPrivateKeys(t *testing.T) {
	certificate := pemBlock("CERTIFICATE", "\nMIIB\n")
	for _, c := range []struct{ name, text, want string }{
		{"PKCS 8", pemBlock("PRIVATE KEY", "\nMC4C\n+/==\n"), pemBlock("PRIVATE KEY", "\n****\n****\n")},
		{"with headers", pemBlock("RSA PRIVATE KEY", "\r\nA: 4,B\r\nMC\r\n"), pemBlock("RSA PRIVATE KEY", "\r\n******\r\n**\r\n")},
		{"in JSON", `"` + pemBlock("EC PRIVATE KEY", `\nMC\n`) + `"`, `"` + pemBlock("EC PRIVATE KEY", "******") + `"`},
		{"in two records", pemBlock("PRIVATE KEY", "MC\x00\x014C"), pemBlock("PRIVATE KEY", "******")},
		{"torn", "-----BEGIN PRIVATE KEY-----\nMC4C\x00data", "-----BEGIN PRIVATE KEY-----\n****\x00data"},
		{"before a certificate", pemBlock("PRIVATE KEY", "MC") + certificate, pemBlock("PRIVATE KEY", "**") + certificate},
	} {
		require.Equal(t, c.want, maskFileContent(t, nil, c.text), c.name)
		require.Equal(t, c.want, new(Set).MaskRendered(c.text), c.name)
	}
}

func TestMasksAPrivateKeyAcrossChunks(t *testing.T) {
	s, key := new(Set), pemBlock("PRIVATE KEY", "\n"+strings.Repeat("q", 9000)+"\n")
	s.Learn("--key " + pemBlock("PRIVATE KEY", "\nanother\n")) // its BEGIN line is now a secret
	for _, boundary := range []int{chunkBytes + 4096, chunkBytes + 4096 - maxKeyBytes} {
		for _, offset := range []int{boundary - 5000, boundary - 10, boundary} {
			content := strings.Repeat("\x00", offset) + key + strings.Repeat("\x00", 2*maxKeyBytes)
			masked := maskFileContent(t, s, content)
			require.Equal(t, len(content), len(masked))
			require.Zero(t, strings.Count(masked, "q"), offset)
		}
	}
}

func TestScriptWordNamesVariables(t *testing.T) {
	s := new(Set)
	s.AddExact("correct-horse")
	s.AddVariable("COOKIE", "it's long")
	s.AddVariable("LONGER", "it's longer")
	s.AddVariable("no.shell.name", "another value")
	s.AddVariable("S3_PIN", "3", "S3_PIN=3", "pin3x")
	s.AddVariable("SWITCH", "true", "true")
	for word, want := range map[string]string{
		"":                        "''",
		"A=it's long":             `A="${COOKIE:?}"`,
		"it's longer $x":          `"${LONGER:?}"' $x'`,
		"correct-horse:it's long": `'*************:'"${COOKIE:?}"`,
		"another value":           "'*************'",
		"S3_PIN=3":                `S3_PIN="${S3_PIN:?}"`,
		"pin3x":                   `pin"${S3_PIN:?}"x`,
		"3":                       "3",
		"true":                    "true",
	} {
		quoted, isMasked := s.ScriptWord(word)
		require.Equal(t, want, quoted)
		require.Equal(t, strings.Contains(want, "*"), isMasked, word)
	}
}

func TestMasksAShortVariableAfterItsName(t *testing.T) {
	s := new(Set)
	s.AddVariable("PIN", "1")
	require.Equal(t, "PIN=* SPIN=1 id=1", s.Mask("PIN=1 SPIN=1 id=1"))
}

package userfile

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPropertiesFollowJava(t *testing.T) {
	for file, want := range map[string][]Property{
		"a=1\r\n b : 2\rc\t3\nd":     {{"a", "1", 1}, {"b", "2", 2}, {"c", "3", 3}, {"d", "", 4}},
		"# x \\\n! y\n\na = =1 # z ": {{"a", "=1 # z ", 4}},
		"a=1,\\\n  #2\\\n\nb=3\\":    {{"a", "1,#2", 1}, {"b", "3", 4}},
		"a=1\\\\\nb=2\\ \nc=3":       {{"a", `1\`, 1}, {"b", "2 ", 2}, {"c", "3", 3}},
		"a\\\n b=1":                  {{"ab", "1", 1}},
		`a\=\ b=\t\:\ud83d\ude00`:    {{"a= b", "\t:\U0001F600", 1}},
	} {
		got := ParseProperties(file, Backslash)
		for i := range got {
			got[i].Raw = Unescape(got[i].Raw)
		}
		require.Equal(t, want, got, "%q", file)
	}
	require.Equal(t, []Property{{"a", `1\`, 1}, {"b", "2", 2}}, ParseProperties("a=1\\\nb=2", SingleLine))
}

// A broker does not continue a line after "\ ", so the setting on the next line is in effect.
func TestSettingAfterEscapedSpace(t *testing.T) {
	all := ParseProperties("log.dirs=C:\\ \nunclean=tru\\u0065\n", Backslash)
	require.Len(t, all, 2)
	require.Equal(t, Property{"unclean", "true", 2}, Property{all[1].Key, Unescape(all[1].Raw), all[1].Line})
}

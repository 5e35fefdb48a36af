package service

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func fixedIDs() idScheme { return idScheme{"4829137", regexp.MustCompile(`4829137\d{5}`)} }

func TestInputsCarryTheirID(t *testing.T) {
	for want, m := range map[string]Message{
		`{"id":"m-482913700017","n":482913700017}`: {Value: `{"id":"{{.id}}","n":{{ .number }}}`},
		"00000000-0000-4000-8000-482913700017":     {Value: "{{.uuid}}"},
		"\x00\x1cXX482913700017\xff{{":             {Value: "\x00\x1cXXXXXXXXXXXXXX\xff{{", Placeholder: "XXXXXXXXXXXXXX"},
	} {
		template, err := m.compile(fixedIDs())
		require.NoError(t, err)
		record := template.render(17)
		require.Equal(t, want, string(record.Value))
		require.Nil(t, record.Key)
		require.Equal(t, []int{17}, fixedIDs().findInRecord(record))
	}
}

func TestOutputsAreCounted(t *testing.T) {
	for value, want := range map[string][]int{
		"M-482913700001|invoice-482913700001":                  {1},
		`["m-482913700001","m-482913700002","m-482913700001"]`: {1, 2, 1},
		"an earlier run's m-582913700001, so the key counts":   {9},
	} {
		require.Equal(t, want, fixedIDs().findInRecord(kgo.KeyStringRecord("m-482913700009", value)), value)
	}
}

func TestMessageExpansionIsLimited(t *testing.T) {
	const endless, half = `{{range 2000000000}}{{printf "%10000s" ""}}{{end}}`, `{{printf "%600000s" .id}}`
	for _, m := range []Message{
		{Value: "{{.id}}" + endless},
		{Value: "{{.id}}", Key: endless},
		{Value: "{{.id}}", Headers: []string{"h=" + endless}},
		{Value: half, Headers: []string{"h=" + half}},
	} {
		_, err := m.compile(fixedIDs())
		require.Regexp(t, `^template: \w+:1: the expansion exceeds the limit of 1 MiB of output$`, err)
	}
	template, err := (&Message{Value: half}).compile(fixedIDs())
	require.NoError(t, err)
	require.Len(t, template.render(1).Value, 600_000)
}

func TestIDMayBeInTheKeyAlone(t *testing.T) {
	template, err := (&Message{Value: "{}", Key: "{{.id}}"}).compile(fixedIDs())
	require.NoError(t, err)
	require.Equal(t, []int{17}, fixedIDs().findInRecord(template.render(17)))
}

package assess_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	factorKey, minISRKey = "default.replication.factor", "min.insync.replicas"
	threeReplicas        = factorKey + "=3\n"
)

func TestContractAssumesOnlyConditionalSettings(t *testing.T) {
	for name, tags := range map[string][4]string{ // if, else, end, and an expression
		"server.properties.j2":    {"{%- if a | bool %}", "{% else %}", "{% endif -%}", "{{ list | join(',') }}"},
		"server.properties.tmpl":  {`{{- if eq .A "b" }}`, "{{ else }}", "{{- end }}", "{{ .ID }}"},
		"range.tpl":               {"{{ range $i, $a := .A }}", "{{ else }}", "{{ end }}", "{{ $i }}"},
		"server.properties.erb":   {"<% if @a -%>", "<% else -%>", "<% end -%>", "<%= @id %>"},
		"server.properties.epp":   {"<% if $a { -%>", "<% } else { -%>", "<% } -%>", "<%= $id %>"},
		"server.properties.tftpl": {"%{ if a ~}", "%{ else ~}", "%{ endif ~}", "${id}"},
		"server.hbs":              {"{{#if a}}", "{{else}}", "{{/if}}", "{{{id}}}"},
		"server.ftl":              {"<#if a>", "<#else>", "</#if>", "${id}"},
		"server.properties":       {"{% for a in b %}", "{% else %}", "{% endfor %}", "{{ id }}"},
	} {
		expand := strings.NewReplacer("IF", tags[0], "ELSE", tags[1], "END", tags[2], "VALUE", tags[3], "KEY", minISRKey).Replace
		for body, want := range map[string]string{
			"KEY=2\nIF\nbroker.rack=VALUE\nEND": "2 file",
			"IF\nbroker.rack=a\nEND\nKEY=2":     "2 file",
			"IF\nKEY=2\nEND":                    "1 assumed",
			"IF\nKEY=1\nELSE\nKEY=2\nEND":       "1 assumed",
			"KEY=IF2ELSE1END":                   "1 assumed",
			"KEY=2\nIF\nKEY=1\nEND":             "1 assumed",
			"IF\nKEY=1\nEND\nKEY=2":             "2 file",
			"KEY=VALUE":                         "1 assumed",
		} {
			file := name + "\n" + expand("node.id=VALUE\n"+body+"\n") + threeReplicas
			r, err := evaluateContract(t, "", file)
			require.NoError(t, err, file)
			require.Equal(t, want, settingOf(r, minISRKey), file)
			factor := r.Configurations[0].Settings[0]
			require.Equal(t, fmt.Sprint("3 file ", strings.Count(file, "\n")-1), fmt.Sprint(factor.Value, " ", factor.Source, " ", factor.Line), file)
		}
	}
}

func TestContractReadsTemplatesOfEveryFormat(t *testing.T) {
	const strimzi = "kafka.yaml\n{{- if .Values.enabled }}\n{{- $a := 1 }}\n{{- end }}\nkind: Kafka\nmetadata:\n  name: {{ .Release.Name }}-kafka\n" +
		"  labels:\n    {{- include \"labels\" . | nindent 4 }}\nspec:\n  kafka:\n    config:\n      min.insync.replicas: 2\n"
	const broker = "server.properties.j2\n{{ ansible_managed | comment }}\nnode.id=1\n" + replicated
	for _, c := range []struct{ file, key, want string }{
		{broker, minISRKey, "2 file"},
		{broker + "{# old:\nmin.insync.replicas=1\n#}", minISRKey, "2 file"},
		{broker + "{% for k, v in extra.items() %}\n{{ k }}={{ v }}\n{% endfor %}", minISRKey, "2 assumed"},
		{broker + "{% include 'more.j2' %}", minISRKey, "2 assumed"},
		{broker + "{% if a %}\n{% elif b %}\n{% if c %}{% else %}min.insync.replicas=1{% endif %}\n{% endif %}", minISRKey, "1 assumed"},
		{"s.properties\nnode.id=1\na=x<%y\n" + replicated + "b=x%>y", minISRKey, "2 file"},
		{strimzi, minISRKey, "2 file"},
		{strimzi + "{{ toYaml .Values.config | indent 6 }}", minISRKey, "2 assumed"},
		{strimzi + "    storage:\n      type: {{ .Values.storage }}", "ephemeral storage", "false assumed"},
		{"p.properties.j2\n{% if safe %}\nacks=all\n{% endif %}", "acks", "all assumed"},
		{"application.yml.j2\nspring.kafka.producer:\n{% if a %}\n  acks: 1\n{% else %}\n  acks: all\n{% endif %}", "acks", "1 assumed"},
		{"redis.conf.j2\nappendonly yes\n{% if a %}\nappendfsync always\n{% endif %}", "appendfsync", "everysec assumed"},
		{"redis.conf.j2\nappendonly yes\nno-appendfsync-on-rewrite {{ a }}", "no-appendfsync-on-rewrite", "yes assumed"},
		{"broker.conf.j2\nbrokerName=a\ntransientStorePoolEnable={{ a }}", "transientStorePoolEnable", "true assumed"},
		{"nats.conf.erb\njetstream {\n<% if @a %>\nsync_interval: always\n<% end %>\n}", "jetstream.sync_interval", "2m assumed"},
		{"broker.conf.j2\nbrokerName=a\nflushDiskType=SYNC_FLUSH\nbrokerRole={% if a %}SLAVE{% else %}SYNC_MASTER{% endif %}", "flushDiskType", "SYNC_FLUSH file"},
	} {
		r, err := evaluateContract(t, "", c.file)
		require.NoError(t, err, c.file)
		require.Equal(t, c.want, settingOf(r, c.key), c.file)
	}
}

// No option describes eviction, so only the evaluation of each branch finds this loss.
func TestContractFindsLossInOneCombinationOfBranches(t *testing.T) {
	r, err := evaluateContract(t, "", "redis.conf.j2\nappendonly yes\nappendfsync always\n"+
		"{% if a %}\nmaxmemory 1gb\n{% endif %}\n{% if b %}\n{% else %}\nmaxmemory-policy allkeys-lru\n{% endif %}")
	require.NoError(t, err)
	require.Equal(t, "LLL", lossLetters(r.Risks))
}

func TestContractNamesEachDistinctVariant(t *testing.T) {
	r, err := evaluateContract(t, "",
		"redis.conf.j2\nappendonly yes\n{% if a %}\nappendfsync always\n{% endif %}\n{% if b %}\nport 1\n{% endif %}",
		"sentinel.conf.j2\ndaemonize no\n{% for m in masters %}\nsentinel monitor {{ m }} a 1 2\n{% endfor %}")
	require.NoError(t, err)
	require.Len(t, r.Configurations, 2)
	require.Equal(t, "broker (redis.conf.j2), template variant 2", r.Configurations[0].Name)
	require.Equal(t, "broker (redis.conf.j2)", r.Configurations[1].Name)
}

func TestContractAssumesAllSettingsOfTooManyBranches(t *testing.T) {
	file := "s.properties.j2\nnode.id=1\n" + replicated + "# " + strings.Repeat("x", 1<<20) + "\n" +
		"{% if a %}a=1{% endif %}\n{% if b %}b=1{% endif %}"
	r, err := evaluateContract(t, "target=kafka", file)
	require.NoError(t, err)
	require.Equal(t, "2 assumed", settingOf(r, minISRKey))
}

func TestContractLimitsTagsAndPastedFiles(t *testing.T) {
	_, err := evaluateContract(t, "", safeBroker+strings.Repeat("a={{ b }}\n", 10_001))
	require.ErrorContains(t, err, "more than 10000 template tags")
	_, err = evaluateContract(t, "", "pasted.txt\n"+strings.Repeat("$ cat a\nnode.id=1\n", 201))
	require.ErrorContains(t, err, "more than 200 pasted files")
}

func TestContractReadsPastedText(t *testing.T) {
	const settings = "node.id=1\n" + replicated
	cases := map[string]string{
		"Our brokers have:\n\n```properties\n" + settings + "```\nIs that safe?":                        "2 file",
		"Our brokers have\n" + settings + "...\nThanks":                                                 "2 file",
		"$ cat a.properties\n" + settings + "$ ls -l\ntotal 4\n$ cat start\n#!/bin/sh\nexec kafka":      "2 file",
		"[kafka]\n" + settings + "[other]\ncolor=red":                                                   "2 file",
		"$ cat a.properties\n" + settings + "$ cat b.properties\nnode.id=2":                             "1 default",
		"# cat a.properties\nnode.id=2\n# cat b.properties\n" + settings:                                "1 default",
		"==> a.properties <==\nnode.id=2\n==> b.properties <==\n" + settings:                            "1 default",
		"$ grep -v '^#' server.properties\nnode.id=1":                                                   "1 default",
		"$ grep factor server.properties\n" + threeReplicas:                                             "1 assumed",
		"$ cat server.properties\n" + settings + "$ sed -i s/2/1/ server.properties":                    "2 assumed",
		"$ cat kafka.yaml\nkind: Kafka\nspec: {kafka: {config: {min.insync.replicas: 2}}}":              "2 file",
		"#!/bin/sh\ncat >server.properties <<'E'\n" + settings + "E":                                    "2 assumed",
		"#!/bin/sh\nexport KAFKA_MIN_INSYNC_REPLICAS=2\nexec /start":                                    "2 assumed",
		"resource \"a\" \"b\" {\n  p = <<-E\n" + settings + "  E\n  q = <<E\n" + threeReplicas + "E\n}": "1 assumed",
	}
	for _, prompt := range []string{
		"$ ", "% ", "", "ops@kafka-1:~$ ", "[root@kafka-1 config]# ", "(venv) ops@mac config % ", "bash-5.1$ ", "/ # ",
		`PS C:\kafka> `, `C:\kafka>`, "kubectl exec kafka-0 -- ", "$ docker compose -f compose.yaml exec kafka \\\n  ",
	} {
		cases[prompt+"cat config/server.properties\n"+settings+"$ "] = "2 file"
	}
	for text, want := range cases {
		r, err := evaluateContract(t, "", "pasted.txt\n"+text)
		require.NoError(t, err, text)
		require.Equal(t, want, settingOf(r, minISRKey), text)
	}
	r, err := evaluateContract(t, "", "msk.tf\nkafka_version = \"3.7.x\"\nserver_properties = <<E\n"+replicated+"E")
	require.NoError(t, err)
	require.Equal(t, "3.7.0 assumed", settingOf(r, "version"))
	for _, text := range []string{"Test\nnode.id=2\nProduction\n" + settings, "node.id=1\nif prod\n" + replicated + "fi"} {
		_, err := evaluateContract(t, "", "pasted.txt\n"+text)
		require.ErrorContains(t, err, "unknown format", text)
	}
}

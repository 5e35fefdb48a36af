package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/testing/trials"
)

// snippetTemplates wrap the snippets of docs/logs.md in complete programs. Each program takes the
// broker address, the topic and the message IDs as arguments.
var snippetTemplates = map[string]string{
	"go": `package main
import ("context"; "fmt"; "os"; "time"; "github.com/twmb/franz-go/pkg/kgo")
func main() {
	ctx, topic, ids := context.Background(), os.Args[2], os.Args[3:]
	client, _ := kgo.NewClient(kgo.SeedBrokers(os.Args[1]), kgo.ProducerBatchCompression(kgo.NoCompression()))
%s}`,
	"python": `import confluent_kafka, json, sys, time
producer, topic, ids = confluent_kafka.Producer({"bootstrap.servers": sys.argv[1]}), sys.argv[2], sys.argv[3:]
%s`,
	"java": `import java.time.*; import java.util.*; import org.apache.kafka.clients.producer.*; import org.apache.kafka.common.serialization.*;
public class Main { public static void main(String[] args) {
  var topic = args[1]; var ids = List.of(args).subList(2, args.length);
  var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", args[0]), new StringSerializer(), new StringSerializer());
%s}}`,
	"js": `const [broker, topic, ...ids] = process.argv.slice(2)
const producer = new (require('kafkajs').Kafka)({ brokers: [broker], logLevel: 0 }).producer()
producer.connect().then(async () => {
%s
await producer.disconnect() })`,
	"sh": "broker=$1 topic=$2; shift 2; ids=$*\n%s",
}

// Each snippet in docs/logs.md writes a usable producer log: assay reports a rejected send as
// indeterminate, and a message that is missing from the consumer's log as lost.
func TestSnippetsWriteLogs(t *testing.T) {
	trials.Integration(t, "needs real Kafka clients")
	if !checkDependency(t, "the snippets of docs/logs.md (apt-get install kcat)", "kcat", "-V") {
		return
	}
	page, err := os.ReadFile("../../docs/logs.md")
	require.NoError(t, err)
	snippets := regexp.MustCompile("(?s)```([a-z]+)\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	require.Len(t, snippets, len(snippetTemplates))
	c := startCluster(t, 1, "isr", "")
	admin := newAdmin(t, c)
	for _, snippet := range snippets {
		language := snippet[1]
		t.Run(language, func(t *testing.T) {
			require.LessOrEqual(t, strings.Count(snippet[2], "\n"), 5)
			dir := t.TempDir()
			source := filepath.Join(dir, "Main."+language)
			require.NoError(t, os.WriteFile(source, fmt.Appendf(nil, snippetTemplates[language], snippet[2]), 0o600))
			command := interpreter(t, language)
			if command == nil {
				return // checkDependency has reported the missing interpreter
			}
			require.Eventually(t, func() bool {
				_, err := admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"max.message.bytes": new("1000")}, language)
				return err == nil
			}, opTimeout, opTimeout/1000)
			sent := commandOutput(t, slices.Concat(command, []string{source, c.brokers[0], language, "order-1", "order-2", strings.Repeat("x", 2000), "order-3"})...)
			read := commandOutput(t, "kcat", "-b", c.brokers[0], "-C", "-e", "-J", "-t", language)
			require.NoError(t, os.WriteFile(filepath.Join(dir, "sent"), []byte(sent), 0o600))
			check := func(read string) (r logResult) {
				cmd := exec.Command(c.bin, "check", "--json", "--sent", filepath.Join(dir, "sent"), "--read", "-")
				cmd.Stdin = strings.NewReader(read)
				out, _ := cmd.Output() // the JSON result includes the exit code
				require.NoError(t, json.Unmarshal(out, &r))
				require.Equal(t, []int64{4, 3, 1}, []int64{r.Sent, r.Acknowledged, r.InDoubt.Count}, "%s\n%s", out, sent)
				return r
			}
			require.Equal(t, "valid", check(read).Verdict)
			require.Equal(t, []string{"order-2"}, check(regexp.MustCompile(".*order-2.*\n").ReplaceAllString(read, "")).Lost.IDs)
		})
	}
}

// interpreter returns the command that runs a source file; nil if this machine has none.
func interpreter(t *testing.T, language string) []string {
	switch language {
	case "go":
		return []string{"go", "run"}
	case "sh":
		return []string{"sh"}
	case "python":
		if checkDependency(t, "the snippet in Python (apt-get install python3-confluent-kafka)", debianPython, "-c", "import confluent_kafka") {
			return []string{debianPython}
		}
	case "java":
		if jars, _ := installJava(t); jars != "" {
			return append(slices.Clone(javaCommand), filepath.Join(jars, "*"))
		}
	case "js":
		if modules := installKafkaJS(t); modules != "" {
			return []string{"env", modules, "node"}
		}
	}
	return nil
}

func commandOutput(t *testing.T, command ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(timeoutContext(t, 2*opTimeout), command[0], command[1:]...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	require.NoError(t, err, "%s", &stderr)
	return string(out)
}

// logResult has the fields of `assay check --sent --json` that the tests read.
type logResult struct {
	Verdict      string `json:"verdict"`
	Sent         int64  `json:"sent"`
	Acknowledged int64  `json:"acknowledged"`
	InDoubt      struct {
		Count int64 `json:"count"`
	} `json:"in_doubt"`
	Lost struct {
		IDs []string `json:"ids"`
	} `json:"lost"`
}

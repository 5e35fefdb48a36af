package secret

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// In each text, % stands for the secret.
func TestHidesAndRevealsSecrets(t *testing.T) {
	for _, text := range []string{
		"postgres://app:%@db.invalid/x", "redis://:%@db:6379", "amqp://a:%@h1:5672,amqp://b:%@h2", "nats://%@h:4222",
		"app:%@tcp(db:3306)/x", "app:%@/x", "app:%@db:3306", "jdbc:oracle:thin:app/%@db",
		"host=db password=% user=app", "password=% host=db", "host=db password='%' user=app", "jdbc:mysql://db/x?password=%&ssl=true",
		"Server=db;Pwd=%;User Id=app", "Server=db;Pwd={%};", "https://h/x?a=1&access_token=%&api_key=%",
		"PGPASSWORD=% psql -c 'select 1'", "MYSQL_PWD=% mysql -e x", "mysql -u app -p% -e 'select 1'", "mysql -p'%' db",
		"redis-cli -h db -a % keys '*'", "sshpass -p % ssh db", "mongosh -u app -p % --eval x", "sqlcmd -U sa -P %",
		"curl -u app:% https://h", "curl -H 'Authorization: Bearer %' https://h", "svc --db-password % --verbose", "svc --token=% --n=1",
		"java -Dspring.datasource.password=% -jar x", `Login required username="app" password="%";`, `{"user":"app","password":"%"}`,
		"redis-server --requirepass %", "alter user app password '%'", "a: {password: %, b: c}", "[svc, --password, %]",
		"postgres://me@corp.com:%@db.invalid/x", "me@corp.com:%@tcp(db:3306)/x", "host=db dbPass=%", `Login required user_admin="%";`,
	} {
		for _, value := range []string{"a", "1", "hunter2", "p%40ss-W0rd!"} {
			s, real := new(Set), strings.ReplaceAll(text, "%", value)
			hidden := s.HideOption("dsn", real)
			require.Equal(t, strings.ReplaceAll(text, "%", "$ASSAY_SECRET_DSN"), hidden)
			require.Equal(t, hidden, s.HideOption("dsn", hidden), "hiding is idempotent")
			require.Equal(t, real, s.Expand(hidden))
			require.NoError(t, s.Require("it", hidden))
			require.ErrorContains(t, new(Set).Require("it", hidden), "environment variable ASSAY_SECRET_DSN")
		}
	}
}

func TestKeepsWhatIsNoSecret(t *testing.T) {
	for _, text := range []string{
		"postgres://app@db/x", "http://h:8080/a@b", "image:1@sha256:0abc", "kill:leader@commit", "nats@2.10.1", "mkdir -p dir", "psql -p 5432",
		"PGPASSWORD=$PW psql", `PGPASSWORD="$(cat pw)" psql`, "postgres://app:{{.secret}}@db", `password: {{env "PW"}}`, `PASSWORD: "{{.secret}}"`,
		"--password-file=pw.txt", "token.ttl=5s", "ALLOW_EMPTY_PASSWORD=yes", "bypass=always", "psql --no-password -c x", "psql --no-password db",
		"{{$secret := .secret}}", `requirepass {{ .secret }}`, "docker run --user 1000:1000 x",
		"postgres://db:5432/x?user=me@corp.com", "voters=1@n1:9093,2@n2:9093", "password: {{ .secret }}",
	} {
		require.Equal(t, text, new(Set).HideText("file", text))
	}
}

func TestHidesPasswordsThatResembleSomethingElse(t *testing.T) {
	for _, value := range []string{"1234/X", "2024,X", "$MARKUP1", "${MARKUP1}", "a{{b"} {
		for _, words := range [][]string{{"--password", "%"}, {"postgres://app:%@db"}, {"app:%@tcp(db)/x"}, {"host=db password=% user=app"}} {
			given := strings.Split(strings.ReplaceAll(strings.Join(words, "\n"), "%", value), "\n")
			require.NotContains(t, strings.Join(new(Set).HideWords(given), " "), value[:4])
			require.Equal(t, "x://u:$ASSAY_SECRET_DSN@db", new(Set).HideOption("dsn", "x://u:"+value+"@db"))
		}
	}
	scripts := []string{"--break", "PGPASSWORD=$PW psql", "--key", "token={{.id}}", "--", "sh", "-c", "svc --password $PW"}
	require.Equal(t, scripts, new(Set).HideWords(scripts))
}

func TestHidesAnyPasswordOfALogin(t *testing.T) {
	for _, password := range []string{"yes", "7/x", "$HOME", "/", t.TempDir(), "-", "a:b", "{{.id}}"} {
		s := new(Set)
		s.AddLogin("app", password)
		require.Equal(t, []string{"--login", "app:$ASSAY_SECRET_LOGIN"}, s.HideWords([]string{"--login", "app:" + password}))
		require.Equal(t, "as app:"+strings.Repeat("*", len(password)), s.Mask("as app:"+password))
	}
}

func TestHidesWords(t *testing.T) {
	t.Setenv("DB_PASSWORD", "from-the-environment")
	s := new(Set)
	s.LearnEnvironment()
	words := []string{
		"--user", "app:a b;c", "--user=ops:other one", "--set=sasl.password=x&y z", "--",
		"svc", "--password", "two words", "from-the-environment_x", "a",
	}
	hidden := s.HideWords(words)
	require.Equal(t, []string{
		"--user", "app:$ASSAY_SECRET_USER", "--user=ops:$ASSAY_SECRET_USER_2", "--set=sasl.password=$ASSAY_SECRET_SASL_PASSWORD", "--",
		"svc", "--password", "$ASSAY_SECRET_PASSWORD", "${ASSAY_SECRET_ARGUMENT}_x", "a",
	}, hidden)
	require.Equal(t, strings.Join(words, "\n"), s.Expand(strings.Join(hidden, "\n")))
}

func TestPlaceholdersComeFromTheEnvironment(t *testing.T) {
	t.Setenv("ASSAY_SECRET_TOKEN", "given again")
	s := new(Set)
	require.Equal(t, "given again", s.Expand("$ASSAY_SECRET_TOKEN"))
	require.Equal(t, "got ***********", s.Mask("got given again"))
	require.Equal(t, "$ASSAY_SECRET_TOKEN_2", s.HideOption("token", "another"))
	require.Equal(t, []string{"ASSAY_SECRET_TOKEN_2=another"}, s.Variables("x:$ASSAY_SECRET_TOKEN_2@y"))
}

func TestShellWordLetsTheShellExpand(t *testing.T) {
	require.Equal(t, `'-dsn=x://a:'"${ASSAY_SECRET_DSN:?}"'@h'`, ShellWord(new(Set).HideWords([]string{"-dsn=x://a:b@h"})[0]))
}

func TestMasksShortSecretsOnlyAsPasswords(t *testing.T) {
	s := new(Set)
	s.Add("a", "1", "p%40ssw0rd")
	require.Equal(t, `a node n1 at offset 1: x://u:*@h password=* {"token":"*"} ******** password=ab`,
		s.Mask(`a node n1 at offset 1: x://u:a@h password=1 {"token":"a"} p@ssw0rd password=ab`))
	err := s.MaskError(fmt.Errorf("p@ssw0rd: %w", fs.ErrClosed))
	require.EqualError(t, err, "********: file already closed")
	require.ErrorIs(t, err, fs.ErrClosed)
}

func TestLearnsClientConfiguration(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("CLIENT", "from-variable")
	require.NoError(t, os.WriteFile("whole", []byte("from-directory\n"), 0o600))
	require.NoError(t, errors.Join(os.WriteFile("other", []byte("k = from-file\n"), 0o600), os.WriteFile("client", []byte(
		"sasl.jaas.config=X required username=\"someone\" clientSecret=\"${env:CLIENT}\";\n"+
			"ssl.key.password=${f:other:k}\nssl.keystore.password=${d:.:whole}\nsasl.password=with a blank\nsecretKey: rocket\n"), 0o600)))
	s := new(Set)
	s.LearnFile("client")
	require.Equal(t, "someone ************* ********* ************ ******", s.Mask("someone from-variable from-file with a blank rocket"))
	require.Equal(t, "**************", s.Mask("from-directory"))
}

func TestMasksLogsWhileTheyGrow(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		s := new(Set)
		s.Add("hunter2")
		path := filepath.Join(dir, "n1.log")
		log, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		require.NoError(t, err)
		defer log.Close()
		content := func() string {
			b, err := os.ReadFile(path)
			require.NoError(t, err)
			return strings.ReplaceAll(string(b), "x", "")
		}
		stop := s.MaskLogs(func() []string { return FilesIn(dir) })
		for _, part := range []string{"hun", "ter2\n"} {
			fmt.Fprint(log, part)
			synctest.Sleep(maskInterval + time.Millisecond)
		}
		require.Equal(t, "*******\n", content())
		fmt.Fprint(log, strings.Repeat("x", chunkBytes-10), "hunter2 crosses two chunks")
		require.NoError(t, stop())
		require.Equal(t, "*******\n******* crosses two chunks", content())
	})
}

func TestMasksOutputBeforeItIsWritten(t *testing.T) {
	s := new(Set)
	s.Add("hunter2")
	var log strings.Builder
	w, long := s.Writer(&log), strings.Repeat("x", 2*chunkBytes)
	for _, part := range []string{"hun", "ter2\nhunt", "er2", long + "hunt", "er2 hunter2"} {
		fmt.Fprint(w, part)
		require.False(t, strings.Contains(log.String(), "h"))
	}
	require.NoError(t, w.Flush())
	require.Equal(t, "*******\n*******|******* *******", strings.Replace(log.String(), long, "|", 1))

	path := filepath.Join(t.TempDir(), "n1.log")
	output, drain, err := s.OpenLog(path)
	require.NoError(t, err)
	fmt.Fprint(output, "is hunter2")
	require.NoError(t, output.Close())
	drain()
	require.Equal(t, "is *******", readRegular(path))
}

func BenchmarkMask(b *testing.B) {
	log := strings.Repeat("2027-01-01 12:00:01 INFO a follower has fetched offset 1 of partition 1 from node n1\n", 10_000)
	for _, value := range []string{"1", "hunter2"} {
		b.Run(value, func(b *testing.B) {
			s := new(Set)
			s.Add(value)
			b.SetBytes(int64(len(log)))
			for b.Loop() {
				s.Mask(log)
			}
		})
	}
}

package kafka

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"
)

const tlsFixtureDir = "testdata/tls"

func parseSecurityConfig(t *testing.T, text string) (securityConfig, error) {
	path := filepath.Join(t.TempDir(), "client.properties")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	dir, err := filepath.Abs(tlsFixtureDir)
	require.NoError(t, err)
	p, err := readProperties(path, dir)
	if err != nil {
		return securityConfig{}, err
	}
	return p.securityConfig()
}

func readTLSFixture(t *testing.T, name string) string {
	b, err := os.ReadFile(filepath.Join(tlsFixtureDir, name))
	require.NoError(t, err)
	return string(b)
}

func TestCredentialSyntaxVariants(t *testing.T) {
	const head, jaas = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n", "sasl.jaas.config=a.b.PlainLoginModule required "
	const librdkafka = "security.protocol=sasl_plaintext\nsasl.mechanisms=plain\nsasl.username=me\nsasl.password="
	utf16File, _ := binary.Append([]byte{0xff, 0xfe}, binary.LittleEndian, utf16.Encode([]rune(librdkafka+"pä")))
	utf16Java, _ := binary.Append([]byte{0xff, 0xfe}, binary.LittleEndian, utf16.Encode([]rune(head+jaas+`username=me password="pä";`)))
	for text, password := range map[string]string{
		head + jaas + `username="me" password="p w;=#";`:                             "p w;=#",
		head + jaas + "\\\r\n  username='me' \\ \r\n  password = 'pw';\r\n":          "pw",
		head + jaas + `username=me password="/*a//" /* password="b" */;`:             "/*a//",
		head + jaas + `username=me password=/* it's */"a"; // password="b"`:          "a",
		head + jaas + `username=me password="ë";`:                                    "Ã«",
		head + jaas + `username=me password=pw;`:                                     "pw",
		head + jaas + `username\="me" password\="a\\"b\\\\c\u00e4";`:                 `a"b\cä`,
		head + jaas + `password="username='you'" username="me";`:                     "username='you'",
		"\ufeff# a comment \\\n! another\n[default]\n\n" + librdkafka + "pw  \n":     "pw",
		strings.ReplaceAll(librdkafka, "=", " : ") + "pw":                            "pw",
		strings.ReplaceAll(librdkafka, "\n", "\r") + "pw":                            "pw",
		librdkafka + "old\nsasl.password=" + `a\b#c\` + "\nsession.timeout.ms=45000": `a\b#c\`,
		librdkafka + "pä": "pä",
		head + jaas + "username=me password=\"p\xe4\";": "pä",
		librdkafka + `"pw"`:                             `"pw"`,
		librdkafka + `"pw"` + "\nsecurity.protocol='SASL_PLAINTEXT'\nsasl.mechanisms=\"PLAIN\"": "pw",
		head + `sasl.jaas.config="M required username=\"me\" password=\"pw\";"`:                 "pw",
		string(utf16File): "pä",
		string(utf16Java): "pä",
		"\ufeff" + head + jaas + `username=me password="pä";`:                              "pä",
		"config.providers=\nbootstrap.servers=elsewhere:1\nacks=1\n" + librdkafka + "${x}": "${x}",
	} {
		sec, err := parseSecurityConfig(t, text)
		require.NoError(t, err, text)
		_, message, err := sec.sasl.Authenticate(t.Context(), "")
		require.NoError(t, err)
		require.Equal(t, "\x00me\x00"+password, string(message), text)
	}
}

// handshakeWithTestServer connects to a local TLS server that requires a client certificate, and
// verifies the server's certificate against host.
func handshakeWithTestServer(t *testing.T, sec securityConfig, host string) error {
	serverCert, err := tls.LoadX509KeyPair(filepath.Join(tlsFixtureDir, "broker.pem"), filepath.Join(tlsFixtureDir, "broker.key"))
	require.NoError(t, err)
	clientCAs := x509.NewCertPool()
	clientCAs.AppendCertsFromPEM([]byte(readTLSFixture(t, "ca.pem")))
	server, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{serverCert}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: clientCAs})
	require.NoError(t, err)
	defer server.Close()
	go func() {
		if conn, err := server.Accept(); err == nil {
			conn.Write([]byte{1})
			conn.Close()
		}
	}()
	raw, err := net.Dial("tcp", server.Addr().String())
	require.NoError(t, err)
	defer raw.Close()
	conn, err := sec.handshake(t.Context(), raw, host+":9092")
	if err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	return explainTLSAlert(err)
}

const certificateHost = "127.0.77.1" // the name in broker.pem; nothing connects to it

func TestCommonKeyStoreAndTrustStoreFormats(t *testing.T) {
	folded := func(name string) string {
		return strings.ReplaceAll(strings.TrimSpace(readTLSFixture(t, name)), "\n", " \\\n  ")
	}
	escaped := func(name string) string { return strings.ReplaceAll(readTLSFixture(t, name), "\n", `\n`) }
	const p12, pem = "ssl.keystore.location=client.p12\nssl.keystore.password=store-secret", "ssl.ca.location=ca.pem"
	bundleWithBOM := filepath.Join(t.TempDir(), "bundle.pem")
	require.NoError(t, os.WriteFile(bundleWithBOM, []byte("\ufeff"+readTLSFixture(t, "ca.pem")+readTLSFixture(t, "client.pem")), 0o600))
	for _, c := range [][2]string{
		{"ssl.ca.location=" + bundleWithBOM, p12},
		{`ssl.truststore.location="trust.jks"`, p12},
		{"ssl.truststore.location=trust.jks\nssl.truststore.password=trust-secret", p12},
		{"ssl.truststore.location=trust.jks", p12},
		{"ssl.truststore.location=trust.p12\nssl.truststore.type=JKS\nssl.truststore.password=trust-secret", p12},
		{"ssl.truststore.location=both.p12\nssl.truststore.password=store-secret", p12},
		{"ssl.truststore.location=ca.pem\nssl.truststore.type=PEM", p12},
		{"ssl.truststore.certificates=" + folded("ca.pem"), p12},
		{"ssl.ca.pem=" + escaped("ca.pem"), p12},
		{"ssl.ca.location=.", p12},
		{pem, "ssl.keystore.location=client.jks\nssl.keystore.password=store-secret\nssl.key.password=key-secret"},
		{pem, "ssl.keystore.location=both.p12\nssl.keystore.password=store-secret"},
		{pem, "ssl.keystore.location=legacy.p12\nssl.keystore.password=store-secret"},
		{pem, "ssl.keystore.key=" + folded("client.aes.key") + "\nssl.key.password=key-secret\nssl.keystore.certificate.chain=" + folded("client.pem")},
		{pem, "ssl.certificate.location=client.pem\nssl.key.location=client.3des.key\nssl.key.password=key-secret"},
		{pem, "ssl.certificate.location=client.pem\nssl.key.location=client.key"},
		{pem, "ssl.certificate.location=client.pem\nssl.key.location=client.old.key\nssl.key.password=key-secret"},
	} {
		sec, err := parseSecurityConfig(t, "security.protocol=SSL\n"+c[0]+"\n"+c[1])
		require.NoError(t, err, c)
		require.NoError(t, handshakeWithTestServer(t, sec, certificateHost), c)
	}
}

func TestByteOrderMarkDecidesHowJavaValuesAreDecoded(t *testing.T) {
	for mark, want := range map[string]string{"\ufeff": "cà", "": "cÃ\u00a0"} {
		var p clientProperties
		require.NoError(t, p.parse([]byte(mark+"ssl.truststore.location=cà\n")))
		require.Equal(t, want, p.javaValue("ssl.truststore.location"))
		require.Equal(t, "cà", p.rawValue("ssl.truststore.location"))
	}
}

func TestKeyPasswordHasTheSyntaxOfItsSource(t *testing.T) {
	const escaped = "security.protocol=SSL\nssl.key.password=key\\u002dsecret\n"
	_, err := parseSecurityConfig(t, escaped+"ssl.keystore.location=client.jks\nssl.keystore.password=store-secret")
	require.NoError(t, err)
	_, err = parseSecurityConfig(t, escaped+"ssl.certificate.location=client.pem\nssl.key.location=client.aes.key")
	require.ErrorContains(t, err, "see ssl.key.password", "librdkafka has no escapes")
}

func TestCertificateVerification(t *testing.T) {
	const clientCert = "security.protocol=SSL\nssl.certificate.location=client.pem\nssl.key.location=client.key\n"
	const skipHostCheck, trust = "ssl.endpoint.identification.algorithm=\n", "ssl.ca.location=ca.pem\n"
	for _, c := range []struct{ text, name, want string }{
		{clientCert + trust, "other", "not valid for other"},
		{clientCert + trust + skipHostCheck, "other", ""},
		{clientCert, certificateHost, "not trusted"},
		{clientCert + skipHostCheck, certificateHost, "not trusted"},
		{clientCert + "enable.ssl.certificate.verification=false", "other", ""},
		{"security.protocol=SSL\n" + trust, certificateHost, "it requires a trusted client certificate"},
	} {
		sec, err := parseSecurityConfig(t, c.text)
		require.NoError(t, err)
		err = handshakeWithTestServer(t, sec, c.name)
		if c.want == "" {
			require.NoError(t, err, c.text)
		} else {
			require.ErrorContains(t, err, c.want, c.text)
		}
	}
}

func TestConfigErrorsDoNotLeakSecrets(t *testing.T) {
	const ssl, sasl = "security.protocol=SSL\n", "security.protocol=SASL_PLAINTEXT\n"
	key := strings.ReplaceAll(readTLSFixture(t, "client.key"), "\n", " ")
	for text, want := range map[string]string{
		"security.protocol=SSL sasl.password=secret":               "unknown security.protocol",
		"sasl.jaas.config=Module required\n  password=\"secret\";": "line 2 is part of sasl.jaas.config",
		"a=b\n\"secret\"":                        "line 2 is not a setting",
		"sasl.username=me\nsasl.password=secret": "has no security.protocol",
		sasl:                                     "its default, GSSAPI (Kerberos), is not supported",
		sasl + "sasl.mechanism=GSSAPI":           "sasl.mechanism=GSSAPI is not supported",
		sasl + "sasl.mechanism=AWS_MSK_IAM sasl.password=secret":                                     "AWS_MSK_IAM... is not supported",
		sasl + "sasl.mechanism=OAUTHBEARER":                                                          "token.endpoint.url",
		sasl + "sasl.mechanism=OAUTHBEARER\nsasl.login.callback.handler.class=a.Iam":                 "a.Iam is not supported",
		ssl + "ssl.key.location=client.3des.key\nssl.key.password=secret":                            "see ssl.key.password",
		sasl + "sasl.mechanism=PLAIN\nsasl.password=secret":                                          "no user and password",
		ssl + "ssl.truststore.location=none.jks":                                                     "no such file",
		ssl + "ssl.truststore.location=README":                                                       "its format is unknown",
		ssl + "ssl.truststore.location=client.key":                                                   "it has no certificate",
		ssl + "ssl.truststore.location=trust.jks\nssl.truststore.password=secret":                    "password is wrong",
		ssl + "ssl.truststore.location=trust.p12\nssl.truststore.password=secret":                    "password is wrong",
		ssl + "ssl.keystore.location=client.jks\nssl.keystore.password=store-secret":                 "see ssl.key.password",
		ssl + "ssl.key.location=client.aes.key\nssl.key.password=secret":                             "see ssl.key.password",
		ssl + "ssl.keystore.location=client.pem":                                                     "has no private key",
		ssl + "ssl.certificate.location=broker.pem\nssl.key.location=client.key":                     "no certificate matches",
		ssl + "ssl.key.location=" + key:                                                              "ssl.key.location",
		ssl + "ssl.keystore.location=client.p12 ssl.keystore.password=secret\nssl.ca.location=probe": "no such file",
	} {
		_, err := parseSecurityConfig(t, text)
		require.ErrorContains(t, err, want, text)
		_, message, _ := strings.Cut(err.Error(), "client.properties")
		require.NotContains(t, message, "secret")
		require.NotContains(t, message, strings.Fields(key)[3])
	}
}

// FuzzProperties checks that no input makes the properties parser panic.
func FuzzProperties(f *testing.F) {
	f.Add([]byte("sasl.mechanism=PLAIN\nsasl.jaas.config=M required username=\"\\u00e4\" \\\n password='\\\\'\\"))
	f.Fuzz(func(_ *testing.T, b []byte) {
		if p := new(clientProperties); p.parse(b) == nil {
			_, _ = p.saslMechanism(p.javaValue(jaasKey))
		}
	})
}

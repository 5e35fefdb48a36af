package kafkaclient

import (
	"encoding/binary"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestNegotiateRetriesWithTheBrokersVersion(t *testing.T) {
	client, broker := net.Pipe()
	defer client.Close()
	go func() {
		request := make([]byte, 1024)
		for _, err := broker.Read(request); err == nil; _, err = broker.Read(request) {
			resp := kmsg.NewApiVersionsResponse()
			resp.ErrorCode = kerr.UnsupportedVersion.Code
			resp.ApiKeys = []kmsg.ApiVersionsResponseApiKey{{ApiKey: kmsg.ApiVersions.Int16(), MinVersion: 3, MaxVersion: 3}}
			if binary.BigEndian.Uint16(request[6:]) == 3 {
				resp.Version, resp.ErrorCode = 3, 0
				resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: kmsg.Fetch.Int16(), MaxVersion: 11})
			}
			broker.Write(kbin.AppendBytes(nil, resp.AppendTo(make([]byte, 4))))
		}
	}()
	got, err := Negotiate(client)
	require.NoError(t, err)
	require.Equal(t, Versions{kmsg.ApiVersions: 3, kmsg.Fetch: 11}, got)
}

package main

import (
	"context"
	"net"

	. "clients/checks"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/protocol"
)

// orderedTransport sends the Produce requests of a single partition over one connection.
//
// kafka.Transport completes a request before it returns the connection to its pool, so the next
// request sometimes opens another connection. With acks=0, that request can overtake earlier ones,
// because a broker keeps the order only within a connection.
type orderedTransport struct {
	others     kafka.RoundTripper
	connection *protocol.Conn
}

func dialForProduce() *protocol.Conn {
	connection := protocol.NewConn(Must(net.Dial("tcp", Bootstrap)), "kafka-go")
	connection.SetVersions(map[protocol.ApiKey]int16{
		protocol.Produce: protocol.Produce.MaxVersion()})
	return connection
}

func (transport orderedTransport) RoundTrip(ctx context.Context, address net.Addr,
	request kafka.Request) (kafka.Response, error) {
	if request.ApiKey() == protocol.Produce {
		return transport.connection.RoundTrip(request)
	}
	return transport.others.RoundTrip(ctx, address, request)
}

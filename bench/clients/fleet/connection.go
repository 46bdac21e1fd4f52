package main

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The Java client's highest socket.connection.setup.timeout.max.ms, and its request.timeout.ms.
const timeout = 30 * time.Second

var formatter = kmsg.NewRequestFormatter(kmsg.FormatterClientID("fleet"))

// One connection that has logged in. A full client would need several for each application.
type connection struct{ net.Conn }

func dial(client int) (connection, error) {
	socket, err := tls.DialWithDialer(&net.Dialer{Timeout: timeout}, "tcp", *broker, tlsConfig)
	if err != nil {
		return connection{}, err
	}

	c := connection{socket}
	user, password := credentials(client)
	login := &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + user + "\x00" + password)}
	var response *kmsg.SASLAuthenticateResponse
	if _, err = call[kmsg.Response](c, 1, &kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"}); err == nil {
		response, err = call[*kmsg.SASLAuthenticateResponse](c, 1, login)
	}
	if err != nil {
		c.Close()
		return c, err
	}
	must(kerr.ErrorForCode(response.ErrorCode))
	return c, nil
}

func call[R kmsg.Response](c connection, version int16, request kmsg.Request) (none R, err error) {
	request.SetVersion(version)
	c.SetDeadline(time.Now().Add(timeout))
	if _, err = c.Write(formatter.AppendRequest(nil, request, 0)); err != nil {
		return none, err
	}

	var length [4]byte
	if _, err = io.ReadFull(c, length[:]); err != nil {
		return none, err
	}
	frame := make([]byte, binary.BigEndian.Uint32(length[:]))
	if _, err = io.ReadFull(c, frame); err != nil {
		return none, err
	}

	// The header has a correlation ID, and in flexible versions an empty list of tagged fields.
	response := request.ResponseKind()
	body := frame[4:]
	if response.IsFlexible() {
		body = body[1:]
	}
	return response.(R), response.ReadFrom(body)
}

// Waits for the duration, but fails as soon as the broker closes the connection.
func (c connection) idle(duration time.Duration) error {
	c.SetDeadline(time.Now().Add(duration))
	_, err := c.Read(make([]byte, 1))
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil
	}
	return err
}

// Repeats the attempt while it returns a retriable error code. Any other code ends the program.
func (c connection) retry(attempt func() (int16, error)) error {
	for backoff := 100 * time.Millisecond; ; backoff = min(2*backoff, time.Second) {
		code, err := attempt()
		if err != nil || code == 0 {
			return err
		}
		if refusal := kerr.ErrorForCode(code); !kerr.IsRetriable(refusal) {
			must(refusal)
		}
		if err = c.idle(backoff); err != nil {
			return err
		}
	}
}

package main

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"time"
)

// The first bytes of packets.
const (
	connect     = 0x10
	connAck     = 0x20
	publishQoS0 = 0x30
	publishQoS1 = 0x32
	pubAck      = 0x40
	subscribe   = 0x82
	subAck      = 0x90
	pingReq     = 0xc0
)

const (
	keepAliveSeconds = 60
	connectTimeout   = 30 * time.Second
)

type connection struct {
	net.Conn
	in   *bufio.Reader
	body []byte
}

func text(value string) []byte {
	return append(binary.BigEndian.AppendUint16(nil, uint16(len(value))), value...)
}

func packet(kind byte, parts ...[]byte) []byte {
	body := slices.Concat(parts...)
	return append(binary.AppendUvarint([]byte{kind}, uint64(len(body))), body...)
}

// next reads a packet into c.body, and returns its first byte.
func (c *connection) next() (byte, error) {
	kind, err := c.in.ReadByte()
	if err != nil {
		return 0, err
	}
	length, err := binary.ReadUvarint(c.in)
	if err != nil {
		return 0, err
	}
	c.body = slices.Grow(c.body[:0], int(length))[:length]
	_, err = io.ReadFull(c.in, c.body)
	return kind, err
}

// call closes the connection unless the response has this kind and code.
func (c *connection) call(request []byte, response, code byte) error {
	c.SetDeadline(time.Now().Add(connectTimeout))
	defer c.SetDeadline(time.Time{})
	c.Write(request)
	kind, err := c.next()
	if err == nil && (kind != response || c.body[len(c.body)-1] != code) {
		err = fmt.Errorf("the response to packet %x is %x %x", request[0], kind, c.body)
	}
	if err != nil {
		c.Close()
	}
	return err
}

func (c *connection) subscribe(topic string, qos byte) error {
	return c.call(packet(subscribe, []byte{0, 1}, text(topic), []byte{qos}), subAck, qos)
}

func dial(address, id string, isClean bool, bufferBytes int) (*connection, error) {
	// One source address has too few ports.
	source := &net.TCPAddr{IP: net.IPv4(127, 0, 57, byte(1+rand.N(250)))}
	socket, err := (&net.Dialer{Timeout: connectTimeout, LocalAddr: source, KeepAlive: -1}).Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	// Sockets in TIME_WAIT would take the ports that the next broker needs.
	socket.(*net.TCPConn).SetLinger(0)
	flags := byte(0xc0) // With a user and a password.
	if isClean {
		flags |= 2
	}
	c := &connection{Conn: socket, in: bufio.NewReaderSize(socket, bufferBytes)}
	login := packet(connect, text("MQTT"), []byte{4, flags, 0, keepAliveSeconds}, text(id), text("guest"), text("guest"))
	return c, c.call(login, connAck, 0)
}

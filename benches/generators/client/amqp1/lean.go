// A client that leaves the cores to the brokers: it writes many frames at once, and accepts ranges of deliveries.
package main

import (
	"bufio"
	"encoding/binary"
	"log"
	"net"
)

const (
	flow, transfer, disposition = 0x13, 0x14, 0x15
	outcomeAccepted             = 0x24
	null, yes, no               = "\x40", "\x41", "\x42"
	wide                        = 1 << 30
)

func word(n uint32) string   { return string(binary.BigEndian.AppendUint32(nil, n)) }
func number(n uint32) string { return "\x70" + word(n) }

func sized(code byte, content string) string {
	return string([]byte{code, byte(len(content))}) + content
}

func composite(kind byte, fields ...string) string {
	content := []byte{byte(len(fields))}
	for _, field := range fields {
		content = append(content, field...)
	}
	return string([]byte{0, 0x53, kind}) + sized(0xc0, string(content))
}

type link struct{ *bufio.ReadWriter }

// Errors show when the buffer is flushed.
func (l link) send(performative string, payload []byte) {
	isSasl := performative[2] >> 6
	l.WriteString(word(uint32(8+len(performative)+len(payload))) + string([]byte{2, isSasl, 0, 0}) + performative)
	l.Write(payload)
}

// Returns the next frame's type, and its first fields as far as they are numbers. A state gives its type.
func (l link) next() (kind byte, fields [7]uint32) {
	if l.Reader.Buffered() < 2*bodyBytes {
		check(l.Flush())
	}
	size := int(binary.BigEndian.Uint32(must(l.Peek(8))))
	if string(must(l.Peek(4))) == "AMQP" {
		size = 8
	}
	frame := must(l.Peek(size))
	l.Discard(size)
	if size == 8 {
		return
	}
	if kind = frame[10]; kind > disposition && kind < 0x40 {
		log.Fatalf("the broker has ended the link: %q", frame)
	}
	rest := frame[min(14+6*int(frame[11]>>4&1), size):]
	for at := 0; at < len(fields) && len(rest) > 0; at++ {
		switch rest[0] {
		case 0x40, 0x41, 0x42, 0x43:
			rest = rest[1:]
		case 0x52, 0x56:
			fields[at], rest = uint32(rest[1]), rest[2:]
		case 0x70:
			fields[at], rest = binary.BigEndian.Uint32(rest[1:]), rest[5:]
		case 0:
			fields[at], rest = uint32(rest[2]), nil
		default:
			return
		}
	}
	return
}

func attach(host, address string, isReceiver bool) link {
	socket := must(net.Dial("tcp", host))
	l := link{bufio.NewReadWriter(bufio.NewReaderSize(socket, 1<<18), bufio.NewWriterSize(socket, 1<<17))}
	call := func(header, request string, response byte) {
		l.WriteString(header)
		l.send(request, nil)
		for kind := byte(0); kind != response; {
			kind, _ = l.next()
		}
	}
	name, role := sized(0xa1, address), map[bool]string{true: yes, false: no}[isReceiver]
	call("AMQP\x03\x01\x00\x00", composite(0x41, sized(0xa3, "PLAIN"), sized(0xa0, "\x00guest\x00guest")), 0x44)
	call("AMQP\x00\x01\x00\x00", composite(0x10, name), 0x10)
	call("", composite(0x11, null, number(0), number(wide), number(wide)), 0x11)
	call("", composite(0x12, name, number(0), role, "\x50\x00", null, composite(0x28, name), composite(0x29, name), null, null, number(0)), 0x12)
	return l
}

func (l link) publish() {
	payload := must(message().MarshalBinary())
	var sent, sessionLimit, linkLimit uint32
	for {
		switch kind, fields := l.next(); kind {
		case flow:
			sessionLimit, linkLimit = fields[0]+fields[1], max(linkLimit, fields[5]+fields[6])
		case disposition:
			if fields[4] != outcomeAccepted {
				log.Fatal("a message was not accepted")
			}
			accepted.Add(max(fields[1], fields[2]) - fields[1] + 1)
		}
		for ; sent < min(sessionLimit, linkLimit, accepted.Load()+window); sent++ {
			l.send(composite(transfer, "\x43", number(sent), sized(0xa0, word(sent)), "\x43", no), payload)
		}
	}
}

func (l link) consume() {
	const batch = credit / 10
	// The session's window is wide enough for any run.
	grant := func() {
		l.send(composite(flow, null, number(wide), number(0), number(wide), number(0), number(consumed.Load()), number(credit)), nil)
	}
	for grant(); ; {
		if kind, fields := l.next(); kind == transfer && consumed.Add(1)%batch == 0 {
			l.send(composite(disposition, yes, number(fields[1]-batch+1), number(fields[1]), yes, composite(outcomeAccepted)), nil)
			grant()
		}
	}
}

package main

import (
	"net"
	"syscall"
	"time"
)

// freeAddress returns an address on which nothing listens, for servers that cannot choose their own port.
func freeAddress() (string, error) {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	defer free.Close()
	return free.Addr().String(), nil
}

// behindLink returns an address that leads to the target with this round trip. The link lasts as long as the program.
func behindLink(target string, roundTrip time.Duration) (string, error) {
	if roundTrip == 0 {
		return target, nil
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", target)
			if err != nil {
				near.Close()
				continue
			}
			go forward(near, far, roundTrip/2)
			go forward(far, near, roundTrip/2)
		}
	}()
	return listener.Addr().String(), nil
}

func forward(source, target net.Conn, delay time.Duration) {
	type piece struct {
		bytes []byte
		due   time.Time
	}
	pieces := make(chan piece, 1024)
	defer close(pieces)
	go func() {
		defer target.Close()
		for next := range pieces {
			// Go's own timers wait for whole milliseconds.
			for rest := time.Until(next.due); rest > 0; rest = time.Until(next.due) {
				span := syscall.NsecToTimespec(rest.Nanoseconds())
				syscall.Nanosleep(&span, nil)
			}
			target.Write(next.bytes)
		}
	}()
	for buffer := make([]byte, 256<<10); ; {
		count, err := source.Read(buffer)
		if err != nil {
			return
		}
		pieces <- piece{append([]byte(nil), buffer[:count]...), time.Now().Add(delay)}
	}
}

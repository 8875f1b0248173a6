package main

import (
	"net"
	"os"
	"syscall"
	"time"
	"unsafe"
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
		clock := newTimer()
		defer clock.file.Close()
		for next := range pieces {
			clock.sleep(time.Until(next.due))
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

// A timer is a timerfd of Linux. Go's own timers wait for whole milliseconds, and a goroutine in nanosleep keeps
// others from running, so that a link would get slower with each busy connection.
type timer struct {
	descriptor uintptr
	file       *os.File
}

func newTimer() timer {
	const monotonic, flags = 1, syscall.O_NONBLOCK | syscall.O_CLOEXEC
	descriptor, _, err := syscall.RawSyscall(syscall.SYS_TIMERFD_CREATE, monotonic, flags, 0)
	if err != 0 {
		panic(err)
	}
	return timer{descriptor, os.NewFile(descriptor, "timer")}
}

func (t timer) sleep(span time.Duration) {
	if span <= 0 {
		return
	}
	setting := struct{ interval, value syscall.Timespec }{value: syscall.NsecToTimespec(span.Nanoseconds())}
	_, _, err := syscall.RawSyscall6(
		syscall.SYS_TIMERFD_SETTIME, t.descriptor, 0, uintptr(unsafe.Pointer(&setting)), 0, 0, 0)
	if err != 0 {
		panic(err)
	}
	var expirations [8]byte
	if _, err := t.file.Read(expirations[:]); err != nil {
		panic(err)
	}
}

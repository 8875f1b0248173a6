package main

import (
	"net"
	"runtime"
	"sync"
	"syscall"
	"time"
	"unsafe"
)

// A relay delays the bytes of many connections by the same time. It shares the processors with the servers, so it is
// one thread that calls Linux directly. Goroutines for each connection would cost as much as a select in PostgreSQL,
// and Go's timers wait for whole milliseconds.
type relay struct {
	delay time.Duration
	poll  int
	// The socket of each descriptor.
	sockets sync.Map
	// In the order of their times.
	queue []piece
}

type socket struct {
	descriptor int
	peer       *socket
	// The bytes that are due, but for which the socket has had no room.
	unsent []byte
	// Whether the peer's end is due, and whether the socket has passed it on.
	isEnding, hasEnded bool
}

// A piece has bytes, or the end of the bytes. With neither, it only repeats the attempt to send.
type piece struct {
	target *socket
	bytes  []byte
	isEnd  bool
	due    time.Time
}

// The relay for each round trip.
var relays = map[time.Duration]*relay{}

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
	if relays[roundTrip] == nil {
		if relays[roundTrip], err = startRelay(roundTrip / 2); err != nil {
			return "", err
		}
	}
	proxy := relays[roundTrip]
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
			proxy.connect(near, far)
		}
	}()
	return listener.Addr().String(), nil
}

func startRelay(delay time.Duration) (*relay, error) {
	poll, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, err
	}
	r := &relay{delay: delay, poll: poll}
	// Go's scheduler takes the thread for busy while it waits in a raw system call.
	runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 1)
	go r.run()
	return r, nil
}

// connect takes two connections away from Go's own poller.
func (r *relay) connect(connections ...net.Conn) {
	var pair [2]socket
	for index, connection := range connections {
		raw, _ := connection.(*net.TCPConn).SyscallConn()
		raw.Control(func(descriptor uintptr) {
			duplicate, _, err := syscall.Syscall(syscall.SYS_FCNTL, descriptor, syscall.F_DUPFD_CLOEXEC, 0)
			if err != 0 {
				panic(err)
			}
			pair[index] = socket{descriptor: int(duplicate), peer: &pair[1-index]}
		})
		connection.Close()
	}
	for index := range pair {
		event := syscall.EpollEvent{Events: syscall.EPOLLIN, Fd: int32(pair[index].descriptor)}
		r.sockets.Store(event.Fd, &pair[index])
		if err := syscall.EpollCtl(r.poll, syscall.EPOLL_CTL_ADD, int(event.Fd), &event); err != nil {
			panic(err)
		}
	}
}

func (r *relay) run() {
	runtime.LockOSThread()
	// By default, Linux lets each timeout be 50 µs late.
	syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, 1, 0)
	events := make([]syscall.EpollEvent, 64)
	buffer := make([]byte, 256<<10)
	for {
		for _, event := range events[:r.wait(events)] {
			source, _ := r.sockets.Load(event.Fd)
			r.receive(source.(*socket), buffer)
		}
		for len(r.queue) > 0 && time.Until(r.queue[0].due) <= 0 {
			next := r.queue[0]
			r.queue = r.queue[1:]
			r.send(next)
		}
	}
}

// wait returns the number of sockets with input, at the latest when the first piece is due.
func (r *relay) wait(events []syscall.EpollEvent) int {
	const epollPwait2 = 441
	span := 5 * time.Millisecond
	if len(r.queue) > 0 {
		if span = time.Until(r.queue[0].due); span < 0 {
			span = 0
		}
	}
	timeout := syscall.NsecToTimespec(span.Nanoseconds())
	count, _, err := syscall.RawSyscall6(epollPwait2, uintptr(r.poll), uintptr(unsafe.Pointer(&events[0])),
		uintptr(len(events)), uintptr(unsafe.Pointer(&timeout)), 0, 0)
	if err == syscall.EINTR {
		return 0
	} else if err != 0 {
		panic("the delayed links need Linux 5.11 or later: " + err.Error())
	}
	if count == 0 && len(r.queue) == 0 {
		// An idle relay waits in an ordinary call, which Go's scheduler does not interrupt.
		syscall.EpollWait(r.poll, events, -1)
	}
	return int(count)
}

func (r *relay) receive(source *socket, buffer []byte) {
	count, err := transfer(syscall.SYS_READ, source, buffer)
	if err == syscall.EAGAIN {
		return
	}
	if count == 0 {
		syscall.EpollCtl(r.poll, syscall.EPOLL_CTL_DEL, source.descriptor, nil)
	}
	bytes := append([]byte(nil), buffer[:count]...)
	r.queue = append(r.queue, piece{source.peer, bytes, count == 0, time.Now().Add(r.delay)})
}

func (r *relay) send(next piece) {
	target := next.target
	target.isEnding = target.isEnding || next.isEnd
	if len(target.unsent) == 0 {
		target.unsent = next.bytes
	} else if next.bytes != nil || next.isEnd {
		// The queue already has the next attempt.
		target.unsent = append(target.unsent, next.bytes...)
		return
	}
	if len(target.unsent) > 0 {
		count, err := transfer(syscall.SYS_WRITE, target, target.unsent)
		target.unsent = target.unsent[count:]
		if len(target.unsent) > 0 && (err == 0 || err == syscall.EAGAIN) {
			r.queue = append(r.queue, piece{target: target, due: time.Now().Add(r.delay)})
			return
		}
		target.unsent = nil
	}
	if target.isEnding {
		syscall.Shutdown(target.descriptor, syscall.SHUT_WR)
		if target.hasEnded = true; target.peer.hasEnded {
			syscall.Close(target.descriptor)
			syscall.Close(target.peer.descriptor)
		}
	}
}

// transfer reads or writes without blocking. After an error, the count is 0.
func transfer(call uintptr, s *socket, bytes []byte) (int, syscall.Errno) {
	count, _, err := syscall.RawSyscall(
		call, uintptr(s.descriptor), uintptr(unsafe.Pointer(&bytes[0])), uintptr(len(bytes)))
	if err != 0 {
		return 0, err
	}
	return int(count), 0
}

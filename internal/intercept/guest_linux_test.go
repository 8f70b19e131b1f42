package intercept

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strings"
	"testing"
	"time"
	"unsafe"

	"go.uber.org/goleak"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"raftlab/internal/host"
	"raftlab/internal/subprocess"
)

// guestVariable makes the test binary a guest, which executes a command for each line of its input, and answers with
// "ok" or the error.
const guestVariable = "INTERCEPT_TEST_GUEST"

func TestMain(m *testing.M) {
	if os.Getenv(guestVariable) == "" {
		goleak.VerifyTestMain(m)
	}
	g := &guestState{}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		verb, argument, _ := strings.Cut(lines.Text(), " ")
		if err := g.execute(verb, argument); err != nil {
			fmt.Println(err)
		} else {
			fmt.Println("ok")
		}
	}
}

type guestState struct {
	listener net.Listener
	conn     *net.TCPConn
}

func (g *guestState) execute(verb, argument string) (err error) {
	ctx := context.Background()
	var conn net.Conn
	switch verb {
	case "dial":
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", argument)
	case "dial-briefly":
		conn, err = (&net.Dialer{Timeout: 50 * time.Millisecond}).DialContext(ctx, "tcp", argument)
	case "dial-blocking":
		conn, err = dialBlocking(netip.MustParseAddrPort(argument))
	case "listen":
		if g.listener, err = new(net.ListenConfig).Listen(ctx, "tcp4", "127.0.0.1:0"); err == nil {
			err = errors.New(g.listener.Addr().String())
		}
	case "accept":
		conn, err = g.listener.Accept()
	case "send-udp":
		err = sendTo("udp", argument)
	case "send-unix":
		err = sendTo("unix", argument)
	case "echo": // until the end of the stream
		if _, err = io.Copy(g.conn, g.conn); err == nil {
			_, err = g.conn.Write([]byte("bye"))
		}
		_ = g.conn.Close()
	case "flood": // until the connection takes no more
		total := 0
		for n := 1; n > 0; total += n {
			_ = g.conn.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
			n, _ = g.conn.Write(make([]byte, 32<<10))
		}
		err = fmt.Errorf("%d", total)
	case "reset":
		err = errors.Join(g.conn.SetLinger(0), g.conn.Close())
	case "sync":
		err = syncFile(argument)
	case "catch-signals":
		signal.Notify(make(chan os.Signal, 1), unix.SIGUSR1)
	case "supervise": // runs a guest of its own that dials the address
		err = superviseDial(argument)
	case "x32":
		_, _, err = unix.Syscall(unix.SYS_FSYNC|1<<30, 0, 0, 0)
	case "forbid":
		err = forbid(argument)
	case "check":
		err = Check()
	case "":
	default:
		panic(verb)
	}
	if conn != nil {
		g.conn = conn.(*net.TCPConn)
	}
	return err
}

func dialBlocking(to netip.AddrPort) (net.Conn, error) {
	family, sockaddr := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Addr: to.Addr().As16(), Port: int(to.Port())})
	if to.Addr().Is4() {
		family, sockaddr = unix.AF_INET, &unix.SockaddrInet4{Addr: to.Addr().As4(), Port: int(to.Port())}
	}
	socket, err := unix.Socket(family, unix.SOCK_STREAM, 0)
	if err != nil {
		return nil, err
	}
	file := os.NewFile(uintptr(socket), "socket")
	defer func() { _ = file.Close() }()
	if err := unix.Connect(socket, sockaddr); err != nil {
		return nil, err
	}
	return net.FileConn(file)
}

// superviseDial returns what a guest answers when it dials a port of a peer.
func superviseDial(address string) error {
	h := host.NewNetwork(2, nil).Boot(1, host.Machine{})
	defer h.Kill()
	var answer strings.Builder
	cmd := guestCommand(`exec "$0"`)
	cmd.Stdin, cmd.Stdout = strings.NewReader("dial "+address), &answer
	if err := Start(cmd, Config{Host: h, Owner: func(int) int { return 2 }}); err != nil {
		return err
	}
	return errors.Join(cmd.Wait(), errors.New(strings.TrimSpace(answer.String())))
}

// guestCommand returns a shell script in which $0 is a guest.
func guestCommand(script string) *exec.Cmd {
	self, _ := os.Executable()
	cmd := exec.CommandContext(context.Background(), "/bin/sh", "-c", script, self)
	cmd.Env = append(os.Environ(), guestVariable+"=1")
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = subprocess.Attributes()
	return cmd
}

func sendTo(network, address string) error {
	conn, err := new(net.Dialer).DialContext(context.Background(), network, address)
	if err != nil {
		return err
	}
	_, err = conn.Write([]byte("x"))
	return errors.Join(err, conn.Close())
}

func syncFile(how string) error {
	fd, err := unix.MemfdCreate("log", 0) // syncfs would take long on a real disk
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	switch how {
	case "fsync":
		return unix.Fsync(fd)
	case "closed":
		return unix.Fsync(-1)
	case "fdatasync":
		return unix.Fdatasync(fd)
	case "syncfs":
		return unix.Syncfs(fd)
	}
	page, err := unix.Mmap(fd, 0, 1, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	return unix.Msync(page, map[string]int{"msync": unix.MS_SYNC, "msync-async": unix.MS_ASYNC}[how])
}

// forbid makes a system call fail in all threads, as the profile of a container does.
func forbid(name string) error {
	number := map[string]uint32{
		"seccomp": unix.SYS_SECCOMP, "process_vm_readv": unix.SYS_PROCESS_VM_READV, "pidfd_getfd": unix.SYS_PIDFD_GETFD,
	}[name]
	code, err := bpf.Assemble([]bpf.Instruction{
		bpf.LoadAbsolute{Size: 4},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: number, SkipTrue: 1},
		bpf.RetConstant{Val: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
		bpf.RetConstant{Val: unix.SECCOMP_RET_ALLOW},
	})
	if err != nil {
		return err
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	program := unix.SockFprog{Len: uint16(len(code)), Filter: (*unix.SockFilter)(unsafe.Pointer(&code[0]))}
	for {
		// The kernel installs nothing while a thread has another filter, as that of Check has until it has exited.
		otherThread, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
			unix.SECCOMP_FILTER_FLAG_TSYNC, uintptr(unsafe.Pointer(&program)))
		if errno != 0 {
			return errno
		}
		if otherThread == 0 {
			return nil
		}
		time.Sleep(time.Millisecond)
	}
}

// Command mutate lists the clauses that no short test of their package needs. `make mutate` runs it.
//
//	go run ./scripts/mutate [-sample N] [-seed N] DIRECTORY | FILE...
//
// A clause is an operand of && or ||. Its mutant ignores its value, as if the clause had been deleted.
// The mutant survives if the tests still pass. Then either a test is missing, or the clause is needless.
//
// All mutants are compiled into one test binary, in which an environment variable selects one of them.
// A first run of each test records the clauses that decide a condition in it. No other test can notice
// their mutants, so only those tests run again, beginning with the fastest. The source files are not
// modified.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"runtime"
	"sync"
	"syscall"
)

func main() {
	log.SetFlags(0)
	sampleSize := flag.Int("sample", 0, "number of clauses to try (0: all)")
	seed := flag.Uint64("seed", 0, "seed that selects the sample")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Stdout, flag.Args(), *sampleSize, *seed)
	stop()
	if err != nil {
		log.Fatal("mutate: ", err)
	}
}

func run(ctx context.Context, out io.Writer, paths []string, sampleSize int, seed uint64) error {
	if sampleSize < 0 {
		return fmt.Errorf("a sample of %d clauses is impossible; use a positive number, or 0 for all", sampleSize)
	}
	pkg, err := loadPackage(paths)
	if err != nil {
		return err
	}
	if sampleSize > 0 {
		pkg.clauses = sample(pkg.clauses, sampleSize, seed)
	}
	if len(pkg.clauses) == 0 {
		return errors.New("the code has no && or ||")
	}

	temp, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp) //nolint:errcheck // it is only a temporary directory
	suite, err := buildSuite(ctx, pkg, temp)
	if err != nil {
		return err
	}

	isCaught := make([]bool, len(pkg.clauses))
	inParallel(len(pkg.clauses), func(id int) { isCaught[id] = suite.catches(ctx, id) })
	if err := ctx.Err(); err != nil {
		return err
	}

	survivors := 0
	for id, c := range pkg.clauses {
		if !isCaught[id] {
			survivors++
			_, _ = fmt.Fprintln(out, c)
		}
	}
	_, err = fmt.Fprintf(out, "%d of %d mutants survived (%.0f%%)\n",
		survivors, len(pkg.clauses), 100*float64(survivors)/float64(len(pkg.clauses)))
	return err
}

// inParallel calls f with the numbers from 0 to n-1, on all cores.
func inParallel(n int, f func(i int)) {
	var wg sync.WaitGroup
	semaphore := make(chan struct{}, runtime.GOMAXPROCS(0))
	for i := range n {
		semaphore <- struct{}{}
		wg.Go(func() {
			f(i)
			<-semaphore
		})
	}
	wg.Wait()
}

package main

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// clause is an operand of && or ||.
type clause struct {
	operator token.Token
	from, to token.Position
	text     string // on one line
}

// String returns the position and the text of the clause, in the form of a compiler's message.
func (c clause) String() string { return fmt.Sprintf("%s: %s", c.from, c.text) }

// sourcePackage is the package under test.
type sourcePackage struct {
	name, dir string
	sources   map[string][]byte // by path
	clauses   []clause          // those to mutate; the index is the ID of the mutant
}

// loadPackage finds the clauses in the directory of a package, or in some files of one package.
func loadPackage(paths []string) (*sourcePackage, error) {
	if len(paths) == 0 {
		return nil, errors.New("no package is given; name its directory, such as PKG=kv/internal/storage")
	}
	dir, isWhole := paths[0], filepath.Ext(paths[0]) != ".go"
	if !isWhole {
		dir = filepath.Dir(dir)
	}
	info, err := build.ImportDir(dir, 0)
	if err != nil {
		return nil, err
	}
	var files []string
	for _, name := range info.GoFiles {
		files = append(files, filepath.Join(dir, name))
	}
	if !isWhole || len(paths) > 1 {
		for _, path := range paths {
			if !slices.Contains(files, filepath.Clean(path)) {
				return nil, fmt.Errorf("%s is not a source file of %s; name one directory, or files in one", path, dir)
			}
		}
		isNamed := func(file string) bool {
			return slices.ContainsFunc(paths, func(path string) bool { return filepath.Clean(path) == file })
		}
		files = slices.DeleteFunc(files, func(file string) bool { return !isNamed(file) })
	}

	pkg := &sourcePackage{name: info.Name, dir: dir, sources: map[string][]byte{}}
	for _, file := range files {
		if pkg.sources[file], err = os.ReadFile(file); err != nil { //nolint:gosec // the user chooses the file
			return nil, err
		}
		clauses, err := findClauses(file, pkg.sources[file])
		if err != nil {
			return nil, err
		}
		pkg.clauses = append(pkg.clauses, clauses...)
	}
	slices.SortFunc(pkg.clauses, byPosition)
	return pkg, nil
}

func findClauses(path string, source []byte) ([]clause, error) {
	files := token.NewFileSet()
	tree, err := parser.ParseFile(files, path, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	var clauses []clause
	ast.Inspect(tree, func(node ast.Node) bool {
		if declaration, ok := node.(*ast.GenDecl); ok && declaration.Tok == token.CONST {
			return false // a constant cannot depend on the selected mutant
		}
		condition, ok := node.(*ast.BinaryExpr)
		if !ok || condition.Op != token.LAND && condition.Op != token.LOR {
			return true
		}
		for _, operand := range []ast.Expr{condition.X, condition.Y} {
			if inner, ok := operand.(*ast.BinaryExpr); ok && inner.Op == condition.Op {
				continue // a && b && c has three clauses, not four
			}
			from, to := files.Position(operand.Pos()), files.Position(operand.End())
			text := strings.Join(strings.Fields(string(source[from.Offset:to.Offset])), " ")
			clauses = append(clauses, clause{operator: condition.Op, from: from, to: to, text: text})
		}
		return true
	})
	return clauses, nil
}

// byPosition orders clauses as they appear in their files, with each before those that it contains.
func byPosition(a, b clause) int {
	return cmp.Or(cmp.Compare(a.from.Filename, b.from.Filename), a.from.Offset-b.from.Offset, b.to.Offset-a.to.Offset)
}

// sample selects up to n clauses by a hash of their text, so that an edit leaves the rest of the sample as it is.
func sample(clauses []clause, n int, seed uint64) []clause {
	hash := func(c clause) []byte {
		sum := sha256.Sum256(fmt.Appendln(nil, seed, filepath.Base(c.from.Filename), c.text))
		return sum[:]
	}
	byHash := func(a, b clause) int { return bytes.Compare(hash(a), hash(b)) }
	selected := slices.SortedStableFunc(slices.Values(clauses), byHash)[:min(n, len(clauses))]
	slices.SortFunc(selected, byPosition)
	return selected
}

// instrument returns the source of a file with all its mutants. The clause x of && becomes (x || isMutated(ID)), and
// that of || becomes (x && !isMutated(ID)). The function is therefore called only if x decides the condition. Its
// result is compared with a constant, which makes it untyped, because x may have a named Boolean type.
func (p *sourcePackage) instrument(path string) []byte {
	switchedOff := map[token.Token]string{
		token.LAND: ") || isMutated(%d) == true)",
		token.LOR:  ") && isMutated(%d) == false)",
	}
	before, after := map[int]string{}, map[int]string{} // by offset
	for id, c := range p.clauses {
		if c.from.Filename != path {
			continue
		}
		before[c.from.Offset] += "(("
		after[c.to.Offset] = fmt.Sprintf(switchedOff[c.operator], id) + after[c.to.Offset]
	}
	var out bytes.Buffer
	for offset, b := range p.sources[path] {
		out.WriteString(before[offset])
		out.WriteByte(b)
		out.WriteString(after[offset+1])
	}
	return out.Bytes()
}

package flowchart

import (
	"cmp"
	"math"
	"slices"
)

// Distances, in pixels.
const (
	NodeHeight = 40

	preferredWidth = 1150
	rowGap         = 12
	columnGap      = 40
	returnOffset   = -12 // of an edge that leads backwards, so that it does not cover its opposite
)

const sweeps = 12

// A Point is a position in a drawing, whose origin is at the top left.
type Point struct{ X, Y int }

// A Box is the top left corner and the size of a node.
type Box struct{ X, Y, Width, Height int }

// A Route is the course of an edge.
type Route struct {
	// Points lead from the source to the target. The segments alternate between a curve from one layer to the next,
	// and a straight line through a layer. An edge from a node to itself has none.
	Points  []Point
	Returns bool // the edge leads backwards, because it closes a cycle
}

// A Drawing has a box for each node, and a route for each edge. No route crosses a box.
type Drawing struct {
	Width, Height int
	Downwards     bool // the layers are rows, and not columns
	Boxes         []Box
	Routes        []Route
}

// Layout draws a graph whose nodes need the given widths. The edges lead downwards, as a page scrolls, unless the
// drawing is then too wide, and narrower if they lead to the right.
func Layout(g Graph, widths []int) Drawing {
	if g.Nodes == 0 {
		return Drawing{}
	}
	heights := slices.Repeat([]int{NodeHeight}, g.Nodes)
	d := layoutColumns(g, heights, widths).transposed()
	if d.Width > preferredWidth {
		if other := layoutColumns(g, widths, heights); other.Width < d.Width {
			return other
		}
	}
	return d
}

// transposed swaps the axes in place.
func (d Drawing) transposed() Drawing {
	for i, b := range d.Boxes {
		d.Boxes[i] = Box{b.Y, b.X, b.Height, b.Width}
	}
	for _, r := range d.Routes {
		for i, p := range r.Points {
			r.Points[i] = Point{p.Y, p.X}
		}
	}
	return Drawing{d.Height, d.Width, !d.Downwards, d.Boxes, d.Routes}
}

// A vertex is a node, or a lane in which edges pass through a column.
type vertex struct {
	Box
	y              float64 // of the center; only the row while the columns are ordered
	previous, next []*vertex
}

// layoutColumns draws a graph from left to right.
func layoutColumns(g Graph, widths, heights []int) (d Drawing) {
	column, nodes := g.columns(), make([]*vertex, g.Nodes)
	grid := make([][]*vertex, slices.Max(column)+1)
	for n := range nodes {
		nodes[n] = &vertex{Width: widths[n], Height: heights[n]}
		grid[column[n]] = append(grid[column[n]], nodes[n])
	}

	// Long edges to the same node share their lanes. A group that reads many topics then costs one line.
	type laneKey struct {
		right, column int
		returns       bool
	}
	lanes, chains := make(map[laneKey]*vertex), make([][]*vertex, len(g.Edges))
	for i, e := range g.Edges {
		left, right, returns := e.From, e.To, column[e.From] > column[e.To]
		if returns {
			left, right = right, left
		}
		chains[i] = []*vertex{nodes[left]}
		for c := column[left] + 1; c <= column[right]; c++ {
			v, key := nodes[right], laneKey{right, c, returns}
			if c < column[right] {
				if lanes[key] == nil {
					lanes[key] = new(vertex)
					grid[c] = append(grid[c], lanes[key])
				}
				v = lanes[key]
			}
			if p := chains[i][len(chains[i])-1]; !slices.Contains(p.next, v) {
				p.next, v.previous = append(p.next, v), append(v.previous, p)
			}
			chains[i] = append(chains[i], v)
		}
	}

	reduceCrossings(grid)
	d.Width, d.Height = place(grid)
	for _, v := range nodes {
		d.Boxes = append(d.Boxes, v.Box)
	}
	for i, e := range g.Edges {
		d.Routes = append(d.Routes, route(chains[i], column[e.From] > column[e.To]))
	}
	return d
}

// sweep visits the columns from the left in even rounds, and from the right in odd ones. It passes the mean y of each
// vertex's neighbors in the column that it comes from, or the vertex's own y if it has none there.
func sweep(grid [][]*vertex, round int, visit func(column []*vertex, wanted []float64)) {
	for i := range grid {
		if round%2 == 1 {
			i = len(grid) - 1 - i
		}
		wanted := make([]float64, len(grid[i]))
		for row, v := range grid[i] {
			neighbors := [2][]*vertex{v.previous, v.next}[round%2]
			if len(neighbors) == 0 {
				neighbors = []*vertex{v}
			}
			for _, n := range neighbors {
				wanted[row] += n.y
			}
			wanted[row] /= float64(len(neighbors))
		}
		visit(grid[i], wanted)
	}
}

// reduceCrossings orders each column by the barycenters of its neighbors, and keeps the best round.
func reduceCrossings(grid [][]*vertex) {
	number := func(column []*vertex) {
		for row, v := range column {
			v.y = float64(row)
		}
	}
	for _, column := range grid {
		number(column)
	}
	best, fewest := make([][]*vertex, len(grid)), math.MaxInt
	for round := range sweeps {
		sweep(grid, round, func(column []*vertex, wanted []float64) {
			slices.SortStableFunc(column, func(a, b *vertex) int { return cmp.Compare(wanted[int(a.y)], wanted[int(b.y)]) })
			number(column)
		})
		for _, column := range grid {
			swapNeighbors(column)
		}
		if n := countCrossings(grid); n < fewest {
			fewest = n
			for i := range grid {
				best[i] = slices.Clone(grid[i])
			}
		}
	}
	copy(grid, best)
}

// swapNeighbors exchanges adjacent vertices if that removes crossings, which barycenters alone may leave.
func swapNeighbors(column []*vertex) {
	for row := 1; row < len(column); row++ {
		a, b, gain := column[row-1], column[row], 0
		for _, side := range [2][2][]*vertex{{a.previous, b.previous}, {a.next, b.next}} {
			for _, ofA := range side[0] {
				for _, ofB := range side[1] {
					gain += cmp.Compare(ofA.y, ofB.y)
				}
			}
		}
		if gain > 0 {
			column[row-1], column[row], a.y, b.y = b, a, b.y, a.y
		}
	}
}

func countCrossings(grid [][]*vertex) (crossings int) {
	for i, column := range grid[:len(grid)-1] {
		arrived := make([]int, len(grid[i+1])) // the edges from earlier rows, by their target's row
		for _, v := range column {
			for _, n := range v.next {
				for _, count := range arrived[int(n.y)+1:] {
					crossings += count
				}
			}
			for _, n := range v.next {
				arrived[int(n.y)]++
			}
		}
	}
	return crossings
}

// place sets the boxes, and returns their extent.
func place(grid [][]*vertex) (width, bottom int) {
	for _, column := range grid {
		pack(column, make([]float64, len(column)))
	}
	for round := range sweeps + 1 {
		sweep(grid, round, pack)
	}
	highest := math.Inf(1)
	for _, column := range grid {
		highest = min(highest, column[0].y-float64(column[0].Height)/2)
	}
	x := 0
	for _, column := range grid {
		widest := slices.MaxFunc(column, func(a, b *vertex) int { return a.Width - b.Width }).Width
		for _, v := range column {
			v.Box = Box{x, int(math.Round(v.y - highest - float64(v.Height)/2)), widest, v.Height}
			bottom = max(bottom, v.Y+v.Height)
		}
		width, x = x+widest, x+widest+columnGap
	}
	return width, bottom
}

// pack moves the vertices of a column as near to the wanted positions as their order allows. Vertices that would
// overlap form a block, which is centered on its wanted positions (the pool adjacent violators algorithm).
func pack(column []*vertex, wanted []float64) {
	type block struct{ sum, size float64 }
	var blocks []block
	offsets := make([]float64, len(column)) // from the first vertex, if there were no free space
	for row, v := range column {
		if row > 0 {
			offsets[row] = offsets[row-1] + float64(column[row-1].Height+v.Height)/2 + rowGap
		}
		b := block{wanted[row] - offsets[row], 1}
		for n := len(blocks) - 1; n >= 0 && blocks[n].sum/blocks[n].size > b.sum/b.size; n-- {
			b, blocks = block{b.sum + blocks[n].sum, b.size + blocks[n].size}, blocks[:n]
		}
		blocks = append(blocks, b)
	}
	row := 0
	for _, b := range blocks {
		for range int(b.size) {
			column[row].y = b.sum/b.size + offsets[row]
			row++
		}
	}
}

// route connects the vertices of an edge, which are in order from the left.
func route(chain []*vertex, returns bool) (r Route) {
	port := func(v *vertex) int {
		if returns && v.Height > 0 {
			return v.Y + v.Height/2 + returnOffset
		}
		return v.Y + v.Height/2
	}
	for i, v := range chain[1:] {
		r.Points = append(r.Points, Point{chain[i].X + chain[i].Width, port(chain[i])}, Point{v.X, port(v)})
	}
	if r.Returns = returns; returns {
		slices.Reverse(r.Points)
	}
	return r
}

# Draws the chart of redis.sh as SVG. Each line of the input is "DISK|LOAD|RATIO", with the lines of a disk together.
function text(x, y, content, style) { body = body sprintf("<text x=\"%d\" y=\"%d\"%s>%s</text>\n", x, y, style, content) }

BEGIN {
  FS = "|"
  left = 360   # where the bars begin
  unit = 105   # the width of the ratio 1
  max_ratio = 4.2
  y = 44
}

$1 != disk {
  disk = $1
  y += 26
  text(16, y, disk, " font-weight=\"bold\"")
  y += 8
}

{
  gsub(/`/, "", $2)
  width = unit * ($3 < max_ratio ? $3 : max_ratio)
  text(16, y + 15, $2, "")
  body = body sprintf("<rect x=\"%d\" y=\"%d\" width=\"%d\" height=\"20\" fill=\"%s\"/>\n", left, y, width, ($3 >= 1 ? "#0969da" : "#cf222e"))
  text(left + (width > unit ? width : unit) + 8, y + 15, $3, "")
  y += 26
}

END {
  text(16, 30, "Diststore as a multiple of Valkey with the same promise", " font-size=\"17\" font-weight=\"bold\"")
  text(16, y + 22, "Commands a second. Longer is better, and the line is Valkey. " command, " font-size=\"12\" fill=\"#59636e\"")
  printf "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"860\" height=\"%d\" viewBox=\"0 0 860 %d\"", y + 36, y + 36
  print " font-family=\"Helvetica, Arial, sans-serif\" font-size=\"14\" fill=\"#1f2328\">"
  printf "<rect width=\"860\" height=\"%d\" fill=\"white\"/>\n%s", y + 36, body
  printf "<path d=\"M%d 72V%d\" stroke=\"#1f2328\"/>\n</svg>\n", left + unit, y
}

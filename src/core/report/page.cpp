#include "core/report/page.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/base64.h"

namespace tideline::report {
namespace {

constexpr std::string_view kStyle = R"(
:root { color-scheme: light dark; --ink: #1f2430; --muted: #5c6370; --paper: #fff; --line: #d9dde3; --mark: #d1440c; }
@media (prefers-color-scheme: dark) {
  :root { --ink: #e8eaee; --muted: #a8afba; --paper: #15181e; --line: #3a404b; --mark: #ff8a5c; }
  .drawing svg { filter: invert(.9) hue-rotate(180deg); }
}
body { margin: 0 auto; max-width: 72rem; padding: 1.5rem; color: var(--ink); background: var(--paper);
       font: 1rem/1.5 system-ui, sans-serif; }
h1 { font-size: 1.5rem; } h2 { font-size: 1.15rem; margin-top: 2.5rem; }
.lead { font-size: 1.25rem; }
.seen { display: flex; flex-wrap: wrap; gap: 1.5rem; align-items: flex-start; margin: 0; }
.photo { position: relative; flex: 2 1 24rem; max-width: 52rem; }
.photo img { display: block; width: 100%; height: auto; }
.photo svg { position: absolute; inset: 0; width: 100%; height: 100%; }
.photo polygon { fill: none; stroke: var(--mark); stroke-width: 2; vector-effect: non-scaling-stroke; }
.photo text { fill: #fff; font-weight: 700; text-anchor: middle; dominant-baseline: central; }
.photo circle { fill: #b23a08; }
.seen ol { flex: 1 1 14rem; margin: 0; padding-left: 1.75rem; }
.seen small, figcaption { color: var(--muted); }
figure { margin: 1rem 0; } .wide { overflow-x: auto; }
.drawing svg { display: block; max-width: 100%; height: auto; }
table { border-collapse: collapse; }
th, td { padding: .3rem .8rem; border-bottom: 1px solid var(--line); text-align: left; } th { color: var(--muted); }
td.number, th.number { text-align: right; white-space: nowrap; font-variant-numeric: tabular-nums; }
@media (max-width: 40rem) { body { padding: 1rem; } th, td { padding: .3rem .4rem; } }
footer { margin-top: 2.5rem; color: var(--muted); font-size: .875rem; }
@media print {
  :root { --ink: #000; --muted: #444; --paper: #fff; --line: #bbb; }
  body { max-width: none; padding: 0; font-size: 10pt; }
  .drawing svg { filter: none; }
  h2 { break-after: avoid; } figure, tr, .seen { break-inside: avoid; }
}
)";

// Figures of one page may have the same ids, which only their attributes hold: text has no quotation marks left.
std::string with_own_ids(std::string_view svg, int figure) {
  std::string text(svg);
  for (const std::string_view start : {" id=\"", "\"url(#"}) {
    const std::string own = fmt::format("{}figure{}-", start, figure);
    for (std::size_t at = text.find(start); at != std::string::npos; at = text.find(start, at + own.size()))
      text.replace(at, start.size(), own);
  }
  return text;
}

}  // namespace

Page::Page(std::string_view title) : title_(escape_xml(title)) {}

void Page::lead(std::string_view text) { body_ += fmt::format("<p class=\"lead\">{}</p>\n", escape_xml(text)); }
void Page::heading(std::string_view text) { body_ += fmt::format("<h2>{}</h2>\n", escape_xml(text)); }
void Page::paragraph(std::string_view text) { body_ += fmt::format("<p>{}</p>\n", escape_xml(text)); }

void Page::list(const std::vector<std::string>& items) {
  if (items.empty()) return;
  body_ += "<ul>\n";
  for (const std::string& item : items) body_ += fmt::format("<li>{}</li>\n", escape_xml(item));
  body_ += "</ul>\n";
}

void Page::picture(const Picture& picture) {
  const bool is_png = picture.bytes.size() > 1 && picture.bytes[1] == std::byte{'P'};
  const std::string name = escape_xml(picture.name);
  body_ += fmt::format(
      "<div class=\"seen\"><div class=\"photo\"><img src=\"data:image/{};base64,{}\" width=\"{}\" height=\"{}\" alt=\"{}\"/>",
      is_png ? "png" : "jpeg", to_base64(picture.bytes), picture.width, picture.height, name);
  body_ += fmt::format("<svg viewBox=\"0 0 {} {}\" aria-hidden=\"true\">", picture.width, picture.height);
  const double radius = std::max(picture.width, picture.height) / 55.0;
  std::string list;
  for (std::size_t i = 0; i < picture.marks.size(); ++i) {
    const PictureMark& mark = picture.marks[i];
    list += fmt::format("<li>{} <small>{}</small></li>", escape_xml(mark.text), escape_xml(mark.detail));
    // A class has no place in the image.
    if (mark.corners.empty()) continue;
    body_ += "<polygon points=\"";
    for (const Point& corner : mark.corners) body_ += fmt::format("{:.1f},{:.1f} ", corner.x, corner.y);
    const double x = std::clamp(mark.corners[0].x, radius, std::max(radius, picture.width - radius));
    const double y = std::clamp(mark.corners[0].y, radius, std::max(radius, picture.height - radius));
    body_ += fmt::format(
        "\"/><circle cx=\"{0:.1f}\" cy=\"{1:.1f}\" r=\"{2:.1f}\"/><text x=\"{0:.1f}\" y=\"{1:.1f}\" "
        "font-size=\"{3:.1f}\">{4}</text>",
        x, y, radius, radius * 1.2, i + 1);
  }
  body_ += fmt::format("</svg></div><ol>{}</ol></div>\n", list.empty() ? "<li>Nothing was found.</li>" : list);
}

void Page::figure(std::string_view svg, std::string_view caption) {
  // An XML declaration has no place inside a page.
  const std::string drawing = with_own_ids(svg.substr(std::min(svg.find("<svg"), svg.size())), ++figures_);
  body_ += fmt::format("<figure><div class=\"wide drawing\">{}</div>", drawing);
  if (!caption.empty()) body_ += fmt::format("<figcaption>{}</figcaption>", escape_xml(caption));
  body_ += "</figure>\n";
}

void Page::image_rows(std::span<const ImageRow> rows) {
  for (const ImageRow& row : rows) {
    const bool is_png = !row.bytes.empty() && row.bytes.front() == std::byte{0x89};
    body_ += fmt::format(
        "<figure><figcaption><b>{0}</b> {1}</figcaption><img src=\"data:image/{2};base64,{3}\" alt=\"{0}\" "
        "style=\"width: 100%; image-rendering: pixelated\"/></figure>\n",
        escape_xml(row.label), escape_xml(row.detail), is_png ? "png" : "jpeg", to_base64(row.bytes));
  }
}

void Page::table(const Table& table) { body_ += "<div class=\"wide\">" + table.html() + "</div>\n"; }

void Page::footnote(std::string_view text) { footnote_ += fmt::format("<p>{}</p>\n", escape_xml(text)); }

std::string Page::finish() && {
  return fmt::format(
      "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\"/>\n"
      "<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\"/>\n"
      "<meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; img-src data:; style-src 'unsafe-inline'\"/>\n"
      "<title>{0}</title>\n<style>{1}</style>\n</head>\n<body>\n<main>\n<h1>{0}</h1>\n{2}</main>\n<footer>\n{3}</footer>\n</"
      "body>\n</html>\n",
      title_, kStyle, body_, footnote_);
}

}  // namespace tideline::report

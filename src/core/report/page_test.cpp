// Goal: a page holds everything that it shows, and what people or networks wrote stays text in it.
#include <gmock/gmock.h>

#include "core/report/page.h"

namespace tideline::report {
namespace {

using testing::HasSubstr;
using testing::Not;

TEST(Page, TextStaysText) {
  Page page("<script>alert(1)</script>");
  page.lead("a & b");
  const std::array<std::byte, 4> bytes{std::byte{0xff}, std::byte{0xd8}, std::byte{0xff}, std::byte{0xe0}};
  page.picture({.bytes = bytes,
                .width = 100,
                .height = 50,
                .name = "\"><img src=x>",
                .marks = {{.corners = {{10, 10}, {40, 10}, {40, 20}, {10, 20}}, .text = "<b>exit</b>", .detail = "98 %"}}});
  Table table({{"name", "name", Table::kLeft}});
  table.add({"<i>x</i>"});
  page.table(table);
  const std::string html = std::move(page).finish();
  EXPECT_THAT(html, Not(HasSubstr("<script")));
  EXPECT_THAT(html, Not(HasSubstr("<img src=x")));
  EXPECT_THAT(html, Not(HasSubstr("<b>")));
  EXPECT_THAT(html, Not(HasSubstr("<i>")));
  EXPECT_THAT(html, HasSubstr("&lt;b&gt;exit&lt;/b&gt;"));
  EXPECT_THAT(html, HasSubstr("data:image/jpeg;base64,/9j/4A=="));
  EXPECT_THAT(html, HasSubstr("10.0,10.0 40.0,10.0"));
  EXPECT_THAT(html, Not(HasSubstr("http://")));
}

TEST(Page, ListsAClassThoughItHasNoBox) {
  Page page("run");
  page.picture({.width = 100, .height = 50, .marks = {{.text = "tabby cat", .detail = "98 %"}}});
  const std::string html = std::move(page).finish();
  EXPECT_THAT(html, HasSubstr("<li>tabby cat"));
  EXPECT_THAT(html, Not(HasSubstr("Nothing was found")));
}

}  // namespace
}  // namespace tideline::report

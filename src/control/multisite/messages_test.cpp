// Goal: what a site or a server sends cannot harm the other. Method: hand-written messages.
#include "control/multisite/messages.h"

#include <gtest/gtest.h>

#include "core/base/hash.h"

namespace tideline::multisite {
namespace {

TEST(SiteMessages, AReportIsShortAndSurvivesARoundTrip) {
  const Report report{"1a2b3c4d", "2.0.0+5817abc6", "shop 695e75", "0123456789ab", 2, 2,
                      0,          3'100'000'000,    5'000'000'000, 1'800'000'000};
  EXPECT_EQ(decode_report(encode(report)).value(), report);
  EXPECT_LT(encode(report).size(), 220U);
}

TEST(SiteMessages, AReportIsBoundedAndPrintable) {
  const std::string text = R"({"note":"a\nb\u001b[2J","cameras":3,"cameras_up":9,"alarms":9000000000,"program":")";
  const Report report = decode_report(text + std::string(3000, 'x') + "\"}").value();
  EXPECT_EQ(report.note, "a?b?[2J");
  EXPECT_EQ(report.cameras_up, 3U);
  EXPECT_EQ(report.alarms, 1'000'000U);
  EXPECT_LT(report.program.size(), 70U);
  for (const char* wrong :
       {"[]", "{", R"({"alarms":-1})", R"({"alarms":1e300})", R"({"month_bytes":18446744073709551615})", R"({"note":7})"})
    EXPECT_FALSE(decode_report(wrong)) << wrong;
}

TEST(SiteMessages, OrdersNameNoPath) {
  Orders orders{.order = {.number = 3, .id = sha256("").hex()}, .uplink = {.node = "hq", .port = 7411}};
  EXPECT_EQ(decode_orders(encode(orders)).value(), orders);
  orders.order.id = "../../trust";
  EXPECT_FALSE(decode_orders(encode(orders)));
  orders.order.id.clear();
  orders.uplink.node = "../node";
  EXPECT_FALSE(decode_orders(encode(orders)));
}

TEST(SiteMessages, AVersionStaysWithinItsFolderAndItsSize) {
  const std::string hash = sha256("").hex();
  const Manifest good{.model = "m.onnx", .config = "m.yaml", .files = {{"m.onnx", 9, hash}, {"m.yaml", 9, hash}}};
  EXPECT_EQ(decode_manifest(encode(good)).value(), good);
  for (const char* name : {"", ".", "..", "../fleet.yaml", "/etc/passwd", "a/../../b", "a/", "m.onnx"}) {
    Manifest wrong = good;
    wrong.files.push_back({name, 1, hash});
    EXPECT_FALSE(decode_manifest(encode(wrong))) << name;
  }
  Manifest large = good;
  large.files.push_back({"weights", kVersionBytesMax, hash});
  EXPECT_FALSE(decode_manifest(encode(large)));
}

}  // namespace
}  // namespace tideline::multisite

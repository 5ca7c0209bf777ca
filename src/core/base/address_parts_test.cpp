// Goal: a password reaches the host that was meant, and no text for people contains it.
// Method: tables of addresses, and seeded random passwords.
#include "core/base/address_parts.h"

#include <random>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/base/address.h"
#include "core/base/yaml.h"

namespace tideline {
namespace {

using AddressPairs = std::vector<std::pair<std::string, std::string>>;

TEST(AddressParts, FindsTheEndOfAPassword) {
  for (const auto& [written, url] : AddressPairs{{"rtsp://me:1234#x@camera/live", "rtsp://me:1234%23x@camera/live"},
                                                 {"rtsp://me:1234/x@192.0.2.30/a@b", "rtsp://me:1234%2Fx@192.0.2.30/a@b"},
                                                 {"rtsp://me:1234?x@camera:554", "rtsp://me:1234%3Fx@camera:554"},
                                                 {"rtsp://me:12/x@door.example/live", "rtsp://me:12%2Fx@door.example/live"},
                                                 {"rtsp://me:/x@[2001:db8::1]/live", "rtsp://me:%2Fx@[2001:db8::1]/live"},
                                                 {"rtsp://me@192.0.2.30/", "rtsp://me:@192.0.2.30/"},
                                                 {"mqtt://me@192.0.2.30/", "mqtt://me@192.0.2.30/"},
                                                 {"rtsp://me:a@b/c@192.0.2.30/", "rtsp://me:a%40b%2Fc@192.0.2.30/"},
                                                 {"HTTP://me:100% \xc3\xa4%25@h/A", "http://me:100%25%20%C3%A4%25@h/A"}}) {
    EXPECT_EQ(url_of(written), url);
    EXPECT_EQ(url_of(url), url);
  }
}

TEST(AddressParts, LeavesAnAtSignInAPathOrQueryAlone) {
  for (const char* url : {"rtsp://camera:554/a@b", "http://192.0.2.30:80/snap@2x.jpg", "http://camera:80/snap@2x.jpg",
                          "rtsp://me:pw@192.0.2.30/a@192.0.2.31", "http://proxy:1984/frame?src=rtsp://me:pw@192.0.2.30/live",
                          "rtsp://proxy:554/rtsp://me:pw@192.0.2.30/live", "https://hooks.example/a@192.0.2.30/b",
                          "rtsp://camera:554/user=me_password=a@192.0.2.30", "clips/a@b.mp4"})
    EXPECT_EQ(url_of(url), url);
}

TEST(AddressParts, ShowsNoSecretOfAMalformedAddress) {
  for (const auto& [written, shown] : AddressPairs{{"me:secret@192.0.2.30/live", "..@192.0.2.30/live"},
                                                   {"rtsp:/me:secret@192.0.2.30/live", "..@192.0.2.30/live"},
                                                   {"rtsp//me:secret@192.0.2.30", "..@192.0.2.30"},
                                                   {"me:secret://x@192.0.2.30", "..@192.0.2.30"},
                                                   {"rtsp:///me:secret@192.0.2.30", "rtsp://.."},
                                                   {"rtsp://me:1234/secret@camera", "rtsp://.."},
                                                   {"192.0.2.30/snap?pwd=secret", "192.0.2.30/snap?.."},
                                                   {"192.0.2.30/snap?pwd=a@secret", ".."},
                                                   {"rtsp://me:${WORD}@${HOST}/${TOKEN}", "rtsp://${HOST}/${TOKEN}"}})
    EXPECT_EQ(shown_address(written), shown);
}

TEST(AddressParts, ShowsOnlyTheHostOfAWebhook) {
  for (const auto& [written, shown] : AddressPairs{{"http://me:secret@192.0.2.7:8123/secret?secret", "http://192.0.2.7:8123"},
                                                   {"https://hooks.example/secret@secret/x", "https://hooks.example"},
                                                   {"http://me:1234/secret@hooks", "http://.."},
                                                   {"${BASE}/secret", "${BASE}"}})
    EXPECT_EQ(shown_host(written), shown);
}

TEST(AddressParts, RandomPasswordsAreKeptWholeAndNeverShown) {
  constexpr std::string_view kCharacters = "Z19@/?#:%+& !";
  std::mt19937 random(1);
  for (int round = 0; round < 5'000; ++round) {
    std::string password;
    for (auto length = 1 + random() % 8; length > 0; --length) password += kCharacters[random() % kCharacters.size()];
    const std::string address = "rtsp://me:" + password + "@192.0.2.30/live";
    ASSERT_THAT(shown_address(address), testing::AnyOf("rtsp://192.0.2.30/live", "rtsp://..")) << address;
    // With an '@' of its own or a second scheme it may be a valid address of another host.
    if (password.find('@') != std::string::npos || password.find("://") != std::string::npos) continue;
    ASSERT_EQ(address_parts(address).credentials, "me:" + password);
  }
}

TEST(AddressParts, ErrorsOfOtherReadersRepeatNoPassword) {
  const std::string address = "mqtt://me:secret@192.0.2.7:1883";
  const auto is_clean = testing::Not(testing::HasSubstr("secret"));
  EXPECT_THAT(parse_address(address).error().message, is_clean);
  EXPECT_THAT(parse_yaml(address, "f")->map().error().message, is_clean);
  EXPECT_THAT(parse_yaml(address, "f")->number().error().message, is_clean);
  const auto map = parse_yaml(address + ": 1", "f")->map();
  EXPECT_THAT(map->finish().error().message, is_clean);
  EXPECT_THAT(map->entries()[0].second.error("wrong").message, is_clean);
}

}  // namespace
}  // namespace tideline

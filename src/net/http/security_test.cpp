// Goal: only valid credentials reach the handler, files as people save them load, and failed logins cannot starve others.
// tests/http has the tests with real clients and HTTPS.
#include <cstdlib>
#include <thread>

#include <fmt/format.h>
#include <gmock/gmock.h>

#include "net/http/admission.h"
#include "net/http/credential.h"
#include "net/http/form.h"
#include "net/http/password_checker.h"
#include "net/http/protected_server_fixture.h"

namespace tideline::http {
namespace {

using testing::AllOf;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;

const std::string kKey(ProtectedServer::kKey), kHash(ProtectedServer::kHash), kContent(ProtectedServer::kContent);

std::string problem_of(const Status& status) { return status ? "" : status.error().message; }

Verdict settled(PasswordChecker& checker, const Login& login, const std::string& client = "client") {
  Verdict verdict = Verdict::kPending;
  while ((verdict = checker.check(login, client)) == Verdict::kPending) std::this_thread::sleep_for(std::chrono::milliseconds(1));
  return verdict;
}

std::string form_part(std::string_view name, std::string_view content) {
  return fmt::format("--b\r\nContent-Disposition: form-data; name=\"{}\"\r\n\r\n{}\r\n", name, content);
}

std::string form_head(std::size_t length, std::string_view headers = "") {
  return fmt::format("POST / HTTP/1.1\r\n{}Content-Type: multipart/form-data; boundary=b\r\nContent-Length: {}\r\n\r\n", headers,
                     length);
}

TEST(HttpCredential, ParsesHeaders) {
  EXPECT_THAT(parse_credential("bEARER  one", "two").keys, ElementsAre("two", "one"));
  for (const auto& [encoded, password] : {std::pair{"YTpi", "b"}, {"YTpiOg==", "b:"}, {"YTpiOmM=", "b:c"}}) {
    const Credential credential = parse_credential(std::string("Basic ") + encoded, "");
    ASSERT_TRUE(credential.login) << encoded;
    EXPECT_EQ(credential.login->user, "a");
    EXPECT_EQ(credential.login->password, password);
  }
  // The last two have no colon, and a zero byte.
  for (const char* value : {"", "Bearer", "Bearer ", "Digest YTpi", "Basic ====", "Basic YTpiO", "Basic YWJj", "Basic YTpiAGM="})
    EXPECT_TRUE(parse_credential(value, "").empty()) << value;
}

TEST(HttpCredential, ReadsFilesAsEditorsSaveThem) {
  std::string utf16 = "\xff\xfe";
  for (const char c : kKey + "\r\n") utf16 += {c, '\0'};
  for (const std::string& bytes : {kKey, "\xef\xbb\xbf" + kKey + "\r\n", "# Frigate\n\n  " + kKey + " \n\n", utf16}) {
    const KeyFile file = parse_key_file(bytes, "keys");
    EXPECT_EQ(problem_of(file.problem), "");
    EXPECT_EQ(file.digests, std::vector{sha256(kKey)});
  }
  const LoginFile file = parse_login_file("\xef\xbb\xbf# staff\r\na:" + kHash + "\r\n\r\nb:" + kHash + ":night shift", "logins");
  EXPECT_EQ(problem_of(file.problem), "");
  EXPECT_EQ(file.hashes, (PasswordChecker::Hashes{{"a", kHash}, {"b", kHash}}));
}

TEST(HttpCredential, ErrorsNameTheLineAndNoSecret) {
  const KeyFile keys = parse_key_file("\nhunter2\n" + kKey, "keys");
  EXPECT_THAT(problem_of(keys.problem), AllOf(StartsWith("keys:2: "), Not(HasSubstr("hunter2"))));
  EXPECT_EQ(keys.digests.size(), 1U);
  EXPECT_EQ(problem_of(parse_key_file("# none\n", "keys").problem), "keys: the file has no API key");
  for (const char* line : {"hunter2", "b:hunter2", "b:$apr1$hunter2$0123456789012345678901", "b:$2y$04$hunter2", "b:"}) {
    const LoginFile logins = parse_login_file("a:" + kHash + "\n" + line, "logins");
    EXPECT_THAT(problem_of(logins.problem), AllOf(StartsWith("logins:2: "), Not(HasSubstr("hunter2")))) << line;
    EXPECT_EQ(logins.hashes.size(), 1U);
  }
  EXPECT_THAT(problem_of(parse_login_file("a:" + kHash + "\na:" + kHash, "logins").problem), HasSubstr("earlier line"));
}

TEST(HttpCredential, FindsAFieldOnlyWhenItHasArrivedWhole) {
  const std::string type = "multipart/form-data; boundary=b", body = form_part("api_key", "abc") + form_part("image", "x");
  for (std::size_t size = 0; size <= body.size(); ++size)
    EXPECT_EQ(find_field(type, body.substr(0, size), false, "api_key").value_or("absent"),
              size < form_part("api_key", "abc").size() + 3 ? "absent" : "abc");
  const std::string encoded = "application/x-www-form-urlencoded";
  EXPECT_EQ(find_field(encoded, "a=1&api_key=x%2By+%zz%3d", true, "api_key"), "x+y %zz=");
  EXPECT_FALSE(find_field(encoded, "a=1&api_key=x", false, "api_key"));
}

TEST(HttpPasswords, VerifiesEveryHashMethod) {
  const LoginFile file =
      parse_login_file("bcrypt:" + kHash +
                           "\nsha256:$5$abcdefgh$ruMep1ijHnJPZbETDNiumskxcX3kN4lzZd5VlsqE7eB"
                           "\nyescrypt:$y$j75$abcdefghijklmnop$1kKL1r02wT4HlcktLfzeoOHd1GFgv7Ay4JeEbqGj80B"
                           "\nsha512:$6$abcdefgh$"
                           "yIZAF3gQPvtKZO/9qOJKffAKKbtS3ef3qmwyugk4uWVjX8YZf/GV3A8SkFxEPY0T56CcilGrHKLffBsp6dLMG.",
                       "logins");
  ASSERT_EQ(problem_of(file.problem), "");
  PasswordChecker checker("salt");
  checker.set_hashes(file.hashes);
  for (const auto& [user, hash] : file.hashes) {
    EXPECT_EQ(settled(checker, {user, "correct horse"}), Verdict::kAccepted) << user;
    EXPECT_EQ(settled(checker, {user, "correct horse "}), Verdict::kRefused) << user;
  }
  EXPECT_EQ(settled(checker, {"unknown", "correct horse"}), Verdict::kRefused);
  checker.set_hashes({{"other", kHash}});
  EXPECT_EQ(settled(checker, {"bcrypt", "correct horse"}), Verdict::kRefused);
}

TEST(HttpPasswords, FailingClientsDoNotBlockOthers) {
  PasswordChecker checker("salt");
  checker.set_hashes({{"early", kHash}, {"late", kHash}});
  ASSERT_EQ(settled(checker, {"early", "correct horse"}, "shared"), Verdict::kAccepted);
  ASSERT_EQ(settled(checker, {"early", "wrong"}, "shared"), Verdict::kRefused);
  int guesses = 0;
  const auto fill_queue = [&] {
    while (checker.check({"early", std::to_string(++guesses)}, "shared") != Verdict::kBusy) continue;
  };
  fill_queue();
  // A verified login needs no hash, even from the failing address.
  EXPECT_EQ(checker.check({"early", "correct horse"}, "shared"), Verdict::kAccepted);
  // Another address is served although the queue never drains.
  Verdict verdict = Verdict::kPending;
  while ((verdict = checker.check({"late", "correct horse"}, "other")) == Verdict::kPending) {
    fill_queue();
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  EXPECT_EQ(verdict, Verdict::kAccepted);
}

TEST(HttpAdmission, FuzzSeedsGetTheStatusInTheirNames) {
  const char* const source = std::getenv("TIDELINE_SOURCE_DIR");
  ASSERT_NE(source, nullptr);
  const std::string folder = std::string(source) + "/fuzz/seeds/http/";
  const ProtectedServer server;
  const std::vector<std::string> names = list_files(folder).value();
  ASSERT_GT(names.size(), 10U);
  for (const std::string& name : names) {
    const std::string reply = server.exchange(read_file(folder + name, 65'536).value());
    EXPECT_THAT(reply, StartsWith("HTTP/1.1 " + name.substr(0, 3))) << name;
    EXPECT_EQ(reply.find(kContent) != std::string::npos, name.starts_with("200") && !name.starts_with("200_health")) << name;
  }
}

TEST(HttpAdmission, AuthenticatesEveryRequestOfAConnection) {
  const std::string reply = ProtectedServer().exchange("GET / HTTP/1.1\r\nX-API-Key: " + kKey + "\r\n\r\nGET / HTTP/1.1\r\n\r\n");
  EXPECT_THAT(reply, AllOf(StartsWith("HTTP/1.1 200"), HasSubstr(kContent + "HTTP/1.1 401")));
}

TEST(HttpAdmission, RefusesBeforeTheBodyHasArrived) {
  const ProtectedServer server;
  constexpr std::size_t kLength = 2 * kBytesBeforeKeyMax;
  EXPECT_THAT(server.exchange(form_head(kLength, "X-API-Key: wrong\r\nExpect: 100-continue\r\n")), StartsWith("HTTP/1.1 401"));
  EXPECT_THAT(server.exchange(form_head(kLength) + form_part("api_key", "wrong") + form_part("image", std::string(1000, 'x'))),
              AllOf(StartsWith("HTTP/1.1 401"), HasSubstr("incorrect API key")));
}

TEST(HttpAdmission, SearchesABoundedPartOfTheBodyForTheKey) {
  const ProtectedServer server;
  const auto post = [&](const std::string& parts) { return server.exchange(form_head(parts.size() + 5) + parts + "--b--"); };
  const std::string key = form_part("api_key", kKey), large = form_part("image", std::string(kBytesBeforeKeyMax + 200'000, 'x'));
  EXPECT_THAT(post(form_part("image", std::string(kBytesBeforeKeyMax - 1000, 'x')) + key), HasSubstr(kContent));
  EXPECT_THAT(post(key + large), HasSubstr(kContent));
  EXPECT_THAT(post(large + key), AllOf(StartsWith("HTTP/1.1 401"), HasSubstr("before the image")));
}

}  // namespace
}  // namespace tideline::http

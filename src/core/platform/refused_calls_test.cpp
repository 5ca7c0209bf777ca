// Goal: kernels and containers without the newer system calls cost nobody anything.
// Method: a process of the test's own, for which a filter refuses the calls with the errors that such systems give.
#include <array>
#include <cerrno>
#include <cstddef>
#include <cstdio>
#include <filesystem>
#include <functional>
#include <iterator>

#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/platform/files.h"
#include "core/platform/process.h"

namespace tideline {
namespace {

constexpr int kNoFilter = 77;

// From now on this process is refused the call of that number.
bool refuse(unsigned call, unsigned error) {
  std::array<sock_filter, 4> rules = {
      {BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)), BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, call, 0, 1),
       BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | error), BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)}};
  const sock_fprog program{static_cast<unsigned short>(rules.size()), rules.data()};
  return ::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 && ::prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0;
}

// What `body` says in a process that is refused the call; -1 when it did not end by itself within 20 s.
int without(unsigned call, unsigned error, const std::function<int()>& body) {
  const pid_t child = ::fork();
  if (child == 0) {
    ::alarm(20);
    ::_exit(refuse(call, error) ? body() : kNoFilter);
  }
  int status = 0;
  ::waitpid(child, &status, 0);
  return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

class RefusedCalls : public testing::TestWithParam<unsigned> {};

TEST_P(RefusedCalls, ACopyStartsAndHasNoneOfOurDescriptors) {
  const int left_open = ::open("/dev/null", O_RDONLY | O_CLOEXEC);
  ASSERT_GE(left_open, 3);
  const int said = without(SYS_close_range, GetParam(), [&] {
    if (::syscall(SYS_close_range, 1000, 1000, 0) == 0 || errno != static_cast<int>(GetParam())) return 1;
    auto copy = Process::start_copy([&] { return ::fcntl(left_open, F_GETFD) < 0 ? 7 : 2; }, {});
    if (!copy) return 3;
    const auto end = copy->wait(std::chrono::steady_clock::now() + std::chrono::seconds(15));
    return end && end->exit_code == 7 ? 0 : 4;
  });
  ::close(left_open);
  if (said == kNoFilter) GTEST_SKIP() << "SKIPPED LOUDLY: no filters for system calls here";
  EXPECT_EQ(said, 0);
}

TEST_P(RefusedCalls, FilesBesideAModelAreReadAndNothingElse) {
  std::string folder = (std::filesystem::temp_directory_path() / "tideline-beneath-XXXXXX").string();
  ASSERT_NE(::mkdtemp(folder.data()), nullptr);
  std::filesystem::create_directories(folder + "/model/parts/deep");
  ASSERT_TRUE(write_file_atomic(folder + "/model/parts/deep/weights", "abcdef"));
  ASSERT_TRUE(write_file_atomic(folder + "/secret", "secret"));
  std::filesystem::create_symlink("parts", folder + "/model/link");
  std::filesystem::create_symlink("deep/weights", folder + "/model/parts/linked");
  const char* const good[] = {"parts/deep/weights", "./parts//deep/./weights", "parts/../parts/deep/weights"};
  const char* const bad[] = {"../secret",
                             "parts/../../secret",
                             "link/deep/weights",
                             "parts/linked",
                             "parts/deep",
                             "parts/deep/weights/",
                             "parts/deep/..",
                             "/etc/passwd",
                             "missing",
                             "parts/missing/weights",
                             ""};
  const auto read = [&] {
    int number = 1;
    for (const char* name : good) {
      const auto bytes = read_beneath(folder + "/model", name, 1, 3, 100);
      if (!bytes || *bytes != "bcd") return number;
      ++number;
    }
    for (const char* name : bad) {
      if (read_beneath(folder + "/model", name, 0, 3, 100)) return number;
      ++number;
    }
    return 0;
  };
  EXPECT_EQ(read(), 0) << "with the call";
  const int said = without(SYS_openat2, GetParam(), read);
  std::filesystem::remove_all(folder);
  if (said == kNoFilter) GTEST_SKIP() << "SKIPPED LOUDLY: no filters for system calls here";
  EXPECT_EQ(said, 0) << "without it: which of the names";
}

INSTANTIATE_TEST_SUITE_P(OldKernelsAndContainers, RefusedCalls, testing::Values(ENOSYS, EPERM),
                         [](const auto& test) { return test.param == ENOSYS ? "NoSuchCall" : "Forbidden"; });

}  // namespace
}  // namespace tideline

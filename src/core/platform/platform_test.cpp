// Goal: processes and folders of ours are never left behind, never somebody else's, and failures say what they are.
// Method: small programs of the system; folders that belong to processes which were killed.
#include <atomic>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <stdexcept>
#include <thread>

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/platform/clock.h"
#include "core/platform/cpu_quota.h"
#include "core/platform/files.h"
#include "core/platform/host.h"
#include "core/platform/process.h"
#include "core/platform/temp_folder.h"
#include "core/platform/writable.h"

namespace tideline {
namespace {

namespace fs = std::filesystem;

SteadyTime soon() { return std::chrono::steady_clock::now() + std::chrono::seconds(20); }

// The system's files of a host with so many kilobytes of memory, and groups with limits.
class Host {
 public:
  Host(const std::string& kilobytes, const std::string& groups) {
    write("/proc/meminfo", "MemTotal:       " + kilobytes + " kB\nMemFree:        1 kB\n");
    write("/proc/self/cgroup", groups);
  }
  void write(const std::string& path, const std::string& text) {
    std::filesystem::create_directories(std::filesystem::path(folder_.path() + path).parent_path());
    std::ofstream(folder_.path() + path) << text;
  }
  Bytes memory() const { return host_memory_bytes(folder_.path()); }
  int cores() const { return allowed_cores(folder_.path()); }
  std::optional<double> quota() const { return cpu_quota_cores(folder_.path()); }

 private:
  TempFolder folder_ = std::move(*TempFolder::make("tideline-host"));
};

TEST(HostMemory, IsTheLeastOfTheMachineAndTheGroupsAroundUs) {
  EXPECT_GT(host_memory_bytes(), Bytes{100} << 20);
  EXPECT_LE(memory_share_bytes(), host_memory_bytes());
  EXPECT_EQ(host_memory_bytes("/nowhere"), 0U);
  Host board("1000000", "0::/system.slice/tideline.service\n");
  EXPECT_EQ(board.memory(), 1'024'000'000U);
  board.write("/sys/fs/cgroup/system.slice/tideline.service/memory.max", "max\n");
  EXPECT_EQ(board.memory(), 1'024'000'000U);
  board.write("/sys/fs/cgroup/system.slice/memory.max", "600000000\n");
  EXPECT_EQ(board.memory(), 600'000'000U) << "a group around ours";
  board.write("/sys/fs/cgroup/system.slice/tideline.service/memory.max", "500000000\n");
  EXPECT_EQ(board.memory(), 500'000'000U);
  // A container sees its own group at the top.
  Host container("8000000", "0::/\n");
  container.write("/sys/fs/cgroup/memory.max", "268435456\n");
  EXPECT_EQ(container.memory(), 268'435'456U);
  // Version 1, whose number for no limit is larger than any memory; in a container the path is that of the host.
  Host old("8000000", "12:cpu,cpuacct:/docker/ab\n9:memory:/docker/ab\n1:name=systemd:/docker/ab\n");
  old.write("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
  EXPECT_EQ(old.memory(), 8'192'000'000U);
  old.write("/sys/fs/cgroup/memory/memory.limit_in_bytes", "300000000\n");
  EXPECT_EQ(old.memory(), 300'000'000U);
}

TEST(AllowedCores, AreTheLeastOfTheAffinityAndTheQuotas) {
  const int all = allowed_cores("/nowhere");
  Host service("1", "0::/system.slice/tideline.service\n");
  service.write("/sys/fs/cgroup/system.slice/tideline.service/cpu.max", "max 100000\n");
  EXPECT_EQ(service.cores(), all);
  for (const auto& [quota, cores] : {std::pair{"900000000", all}, {"200000", std::min(all, 2)}, {"190000", 1}, {"1000", 1}}) {
    service.write("/sys/fs/cgroup/system.slice/cpu.max", std::string(quota) + " 100000\n");
    EXPECT_EQ(service.cores(), cores) << quota;
  }
  Host version_1("1", "12:cpu,cpuacct:/docker/ab\n3:cpuset:/docker/ab\n");
  version_1.write("/sys/fs/cgroup/cpu/cpu.cfs_period_us", "50000\n");
  version_1.write("/sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1\n");
  EXPECT_EQ(version_1.cores(), all);
  EXPECT_FALSE(version_1.quota());
  version_1.write("/sys/fs/cgroup/cpu/cpu.cfs_quota_us", "25000\n");
  EXPECT_EQ(version_1.cores(), 1);
  EXPECT_EQ(version_1.quota().value_or(0), 0.5);
}

TEST(Clock, TheRealOneGoesOnAndTheOtherWhenTold) {
  const SteadyTime first = real_clock().now();
  EXPECT_LE(first, real_clock().now());
  ManualClock clock;
  const SteadyTime before = clock.now();
  EXPECT_EQ(clock.now(), before);
  clock.advance(std::chrono::seconds(3));
  EXPECT_EQ(clock.now() - before, std::chrono::seconds(3));
}

TEST(Process, LinesEndsAndErrors) {
  const CancelToken never;
  auto started = Process::start({.words = {"sh", "-c", "echo one; echo two; exit 3"}, .pipe_output = true});
  ASSERT_TRUE(started) << started.error().message;
  EXPECT_EQ(*started->read_line(soon(), never), "one");
  EXPECT_EQ(*started->read_line(soon(), never), "two");
  EXPECT_EQ(started->read_line(soon(), never).error().code, ErrorCode::kDisconnected);
  EXPECT_EQ(to_string(started->wait(soon()).value()), "exit code 3");
  EXPECT_EQ(Process::start({.words = {"no-such-program-here"}}).error().code, ErrorCode::kNotFound);
}

TEST(Process, InheritsFilesButNoSockets) {
  const Descriptor file(::open("/dev/null", O_RDONLY)), socket(::socket(AF_UNIX, SOCK_STREAM, 0));
  ASSERT_TRUE(file && socket);
  const auto inherits = [](const Descriptor& descriptor) {
    auto test = Process::start({.words = {"test", "-e", "/proc/self/fd/" + std::to_string(descriptor.get())}});
    return test->wait(soon()).value().exit_code == 0;
  };
  EXPECT_TRUE(inherits(file));
  EXPECT_FALSE(inherits(socket));
}

TEST(Process, ReadsWhatItIsHanded) {
  const CancelToken never;
  auto reader = Process::start({.words = {"sh", "-c", "cat; echo"}, .pipe_output = true, .input = "a secret"});
  ASSERT_TRUE(reader) << reader.error().message;
  EXPECT_EQ(*reader->read_line(soon(), never), "a secret");
  const std::string much(limits::kProcessInputBytesMax, 'x');
  auto counter = Process::start({.words = {"wc", "-c"}, .pipe_output = true, .input = much});
  ASSERT_TRUE(counter);
  EXPECT_EQ(*counter->read_line(soon(), never), std::to_string(much.size()));
  EXPECT_EQ(Process::start({.words = {"wc"}, .input = much + "x"}).error().code, ErrorCode::kInvalidArgument);
}

TEST(Process, SilentOnesAreWaitedForOnlyUntilTheDeadline) {
  auto sleeper = Process::start({.words = {"sleep", "1000"}, .pipe_output = true});
  ASSERT_TRUE(sleeper);
  const SteadyTime past = std::chrono::steady_clock::now();
  const CancelToken cancel;
  EXPECT_EQ(sleeper->read_line(past, cancel).error().code, ErrorCode::kDeadlineExceeded);
  cancel.cancel();
  EXPECT_EQ(sleeper->read_line(soon(), cancel).error().code, ErrorCode::kCancelled);
  EXPECT_FALSE(sleeper->wait(past));
  EXPECT_FALSE(sleeper->ended());
  // A frozen one cannot hear SIGTERM until it is woken.
  sleeper->signal(SIGSTOP);
  EXPECT_EQ(sleeper->end(std::chrono::seconds(20)).signal, SIGTERM);
  auto deaf = Process::start({.words = {"sh", "-c", "trap '' TERM; echo ready; while :; do sleep 1; done"}, .pipe_output = true});
  ASSERT_TRUE(deaf->read_line(soon(), CancelToken()));
  EXPECT_EQ(deaf->end(std::chrono::milliseconds(20)).signal, SIGKILL);
}

// What it knows without being told, what it prints once, and what it does not have: our descriptors, and our signals' mask.
TEST(Process, ACopyHasOurMemoryAndNothingElse) {
  const Descriptor ours(::open("/dev/null", O_RDONLY));
  ASSERT_GT(ours.get(), STDERR_FILENO);
  const std::string known = "from memory";
  std::fputs("(not the copy's to write) ", stdout);
  auto copy = Process::start_copy(
      [&] {
        sigset_t mask;
        ::pthread_sigmask(SIG_SETMASK, nullptr, &mask);
        const bool has_ours = ::fcntl(ours.get(), F_GETFD) != -1;
        std::fputs(
            (known + (has_ours ? ", a descriptor" : "") + (::sigismember(&mask, SIGTERM) == 1 ? ", a mask\n" : "\n")).c_str(),
            stdout);
        return 4;
      },
      {.pipe_output = true});
  ASSERT_TRUE(copy) << copy.error().message;
  EXPECT_EQ(*copy->read_line(soon(), CancelToken()), "from memory");
  EXPECT_EQ(to_string(copy->wait(soon()).value()), "exit code 4");
  auto thrower = Process::start_copy([]() -> int { throw std::runtime_error("out of the copy"); }, {});
  EXPECT_EQ(to_string(thrower->wait(soon()).value()), "exit code 1");
  auto sleeper = Process::start_copy([] { return ::pause(); }, {});
  ASSERT_TRUE(sleeper);
  EXPECT_EQ(sleeper->end(std::chrono::seconds(20)).signal, SIGTERM);
}

TEST(Process, NoneOutlivesItsOwner) {
  pid_t id = 0;
  {
    auto sleeper = Process::start({.words = {"sleep", "1000"}});
    ASSERT_TRUE(sleeper);
    id = sleeper->id();
    EXPECT_EQ(::kill(id, 0), 0);
  }
  EXPECT_NE(::kill(id, 0), 0);
}

// System: a process group that is sent SIGINT without pause, as by Ctrl-C, and one of it that starts programs. Expectation: none
// of these is hit, in whatever moment it was started.
TEST(Process, CtrlCReachesNoneThatIsStartedMeanwhile) {
  const pid_t child = ::fork();
  if (child == 0) {
    ::setpgid(0, 0);
    sigset_t interrupts;
    sigemptyset(&interrupts);
    sigaddset(&interrupts, SIGINT);
    ::pthread_sigmask(SIG_BLOCK, &interrupts, nullptr);  // they wait, as where a thread takes them
    std::atomic<bool> over{false};
    std::thread terminal([&] {
      for (; !over; std::this_thread::sleep_for(std::chrono::microseconds(20))) ::kill(0, SIGINT);
    });
    int hit = 0;
    for (int i = 0; i < 50; ++i) hit += run_program({"true"}, soon()) ? 0 : 1;
    over = true;
    terminal.join();
    ::_exit(hit);
  }
  int status = -1;
  ASSERT_EQ(::waitpid(child, &status, 0), child);
  EXPECT_TRUE(WIFEXITED(status));
  EXPECT_EQ(WEXITSTATUS(status), 0) << "programs were hit";
}

TEST(Process, ProgramsRunToTheirEndAndSayWhatTheySaid) {
  EXPECT_EQ(*run_program({"sh", "-c", "echo out; echo err >&2"}, soon()), "out\nerr\n");
  const auto failed = run_program({"sh", "-c", "echo because >&2; exit 1"}, soon());
  ASSERT_FALSE(failed);
  EXPECT_NE(failed.error().message.find("because"), std::string::npos);
  EXPECT_EQ(run_program({"sleep", "1000"}, std::chrono::steady_clock::now()).error().code, ErrorCode::kDeadlineExceeded);
}

class TempFolderTest : public ::testing::Test {
 protected:
  TempFolderTest() : base_(TempFolder::make("tideline-platform-test").value()) { ::setenv("TMPDIR", base_.path().c_str(), 1); }
  ~TempFolderTest() override { ::unsetenv("TMPDIR"); }
  TempFolder base_;
};

TEST_F(TempFolderTest, IsPrivateAndGoesWithItsOwner) {
  std::string path;
  {
    const auto folder = TempFolder::make("mine");
    ASSERT_TRUE(folder);
    path = folder->path();
    struct stat status {};
    ASSERT_EQ(::stat(path.c_str(), &status), 0);
    EXPECT_EQ(status.st_mode & 0777, 0700u);
    std::ofstream(path + "/file") << "x";
    const auto other = TempFolder::make("mine");
    ASSERT_TRUE(other);
    EXPECT_NE(other->path(), path);
    EXPECT_TRUE(fs::exists(path)) << "its owner lives";
  }
  EXPECT_FALSE(fs::exists(path));
}

TEST_F(TempFolderTest, WhatTheDeadLeftIsRemovedAndNothingElse) {
  const std::string left = base_.path() + "/mine-abcdef";
  const auto make = [&](const std::string& path, mode_t mode, bool lock) {
    fs::create_directory(path);
    ::chmod(path.c_str(), mode);
    if (lock) std::ofstream(path + "/lock") << "";
  };
  make(left, 0700, true);
  make(base_.path() + "/mine-nolock", 0700, false);
  make(base_.path() + "/mine-public", 0755, true);
  make(base_.path() + "/yours-abcde", 0700, true);
  make(base_.path() + "/victim", 0700, true);
  fs::create_symlink("victim", base_.path() + "/mine-symlnk");
  ASSERT_TRUE(TempFolder::make("mine"));
  EXPECT_FALSE(fs::exists(left));
  for (const char* name : {"mine-nolock", "mine-public", "yours-abcde", "victim/lock", "mine-symlnk"})
    EXPECT_TRUE(fs::exists(base_.path() + "/" + name)) << name;
}

TEST_F(TempFolderTest, AFolderThatTakesNoFileIsFoundOutBeforehand) {
  const std::string inner = base_.path() + "/a/b";
  EXPECT_TRUE(check_writable(inner, 100));
  EXPECT_TRUE(fs::is_directory(inner));
  EXPECT_TRUE(fs::is_empty(inner));
  const auto full = check_writable(inner, std::uint64_t{1} << 60);
  ASSERT_FALSE(full);
  EXPECT_EQ(full.error().code, ErrorCode::kInvalidArgument);
  EXPECT_TRUE(fs::is_empty(inner));
  ASSERT_TRUE(write_file_atomic(base_.path() + "/file", "x"));
  EXPECT_FALSE(check_writable(base_.path() + "/file", 1));
  EXPECT_FALSE(check_writable("/proc/self", 1));
}

TEST_F(TempFolderTest, FilesAreReplacedAsAWholeAndDevicesWrittenTo) {
  const std::string path = base_.path() + "/file";
  ASSERT_TRUE(write_file_atomic(path, "one"));
  ASSERT_TRUE(write_file_atomic(path, "two"));
  EXPECT_EQ(*read_file(path, 10), "two");
  fs::create_symlink("file", base_.path() + "/link");
  ASSERT_TRUE(write_file_atomic(base_.path() + "/link", "three"));
  EXPECT_TRUE(fs::is_symlink(base_.path() + "/link"));
  EXPECT_EQ(*read_file(path, 10), "three");
  EXPECT_FALSE(write_file_atomic("/dev/full", "x"));
  EXPECT_TRUE(write_file_atomic("/dev/null", "x"));
  EXPECT_TRUE(fs::is_character_file("/dev/null"));
  EXPECT_EQ(list_files(base_.path())->size(), 2u + 1u);  // with the folder's own lock, and nothing temporary
}

TEST_F(TempFolderTest, ALinkLikeDevStdoutIsWrittenThrough) {
  int ends[2];
  ASSERT_EQ(::pipe2(ends, O_CLOEXEC | O_NONBLOCK), 0);
  const std::string link = base_.path() + "/stdout";
  fs::create_symlink("/proc/self/fd/" + std::to_string(ends[1]), link);
  EXPECT_TRUE(write_file_atomic(link, "plan"));
  EXPECT_TRUE(fs::is_symlink(link));
  char received[8] = {};
  EXPECT_EQ(::read(ends[0], received, sizeof received - 1), 4);
  EXPECT_STREQ(received, "plan");
  for (const int end : ends) ::close(end);
}

}  // namespace
}  // namespace tideline

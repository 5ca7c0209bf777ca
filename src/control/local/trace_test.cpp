#include "control/local/trace.h"

#include <gmock/gmock.h>

namespace tideline {
namespace {

Result<std::vector<TraceEvent>> trace_of(std::string_view csv) {
  return parse_trace(csv, "t.csv",
                     {.nodes = {{.name = "gateway"}, {.name = "server"}}, .links = {{.from = NodeId{0}, .to = NodeId{1}}}});
}

TEST(Trace, IsTheSameAsASpreadsheetSavesIt) {
  const std::vector<TraceEvent> expected{{.at = Millis(1500), .is_link = true, .bytes_per_s = 250'000, .rtt = Millis(80)},
                                         {.at = Millis(20'000), .index = 1, .load = 4, .state = NodeState::kFrozen}};
  for (const char* csv : {"time,target,bandwidth,rtt,load,state\n1.5s,gateway->server,2Mbit/s,80ms,,\n20s,server,,,4,frozen\n",
                          "\xEF\xBB\xBF# reordered\r\nState;Load;\"Time\";Target;RTT;Bandwidth;\r\nfrozen;4;20;server\r\n;;;;\r\n"
                          ";;1500ms;\"gateway -> server\";80ms; 2Mbit/s ;"})
    EXPECT_EQ(trace_of(csv).value(), expected) << csv;
}

TEST(Trace, ErrorsNameTheLineAndTheCause) {
  for (const auto& [line, cause] : {std::pair{"1s,sever,,2", "no node 'sever'"},
                                    {"1s,server->gateway,1Mbit/s,", "no link"},
                                    {"1s,server,1Mbit/s,", "a node has no bandwidth"},
                                    {"1s,gateway->server,5,", "unit"},
                                    {"1s,server,,0.5", "a load is a factor"},
                                    {"1s,server,,nan", "a load is a factor"},
                                    {"1s,server,,1,5", "'5' is in no column"},
                                    {"1s,server", "needs a time, a target and a change"}}) {
    const auto trace = trace_of(std::string("time,target,bandwidth,load\n") + line);
    ASSERT_FALSE(trace) << line;
    EXPECT_THAT(trace.error().message, testing::AllOf(testing::StartsWith("t.csv:2: "), testing::HasSubstr(cause)));
  }
  EXPECT_THAT(trace_of("time,target,speed\n").error().message, testing::HasSubstr("t.csv:1: unknown or repeated column 'speed'"));
  EXPECT_THAT(trace_of("time,target,load\n").error().message, testing::HasSubstr("no changes"));
}

}  // namespace
}  // namespace tideline

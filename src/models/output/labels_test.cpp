// Goal: the same names of classes from every kind of file in which people have them, and a refusal where a class would get
// another one's name.
#include <gtest/gtest.h>

#include "core/base/limits.h"
#include "models/output/labels.h"
#include "models/output/output_section.h"

namespace tideline {
namespace {

using Names = std::vector<std::string>;

std::string refusal_of(std::string_view file, std::string_view name = "labels.txt") {
  const auto labels = parse_labels(file, name);
  return labels ? "" : labels.error().message;
}

TEST(Labels, AreTheSameInEveryFile) {
  const Names expected{"person", "traffic light", "car"};
  for (const std::string_view file : {
           "person\ntraffic light\ncar\n",
           "\xef\xbb\xbfperson\r\ntraffic light\r\ncar\r\n\r\n\r\n",
           "person  \n traffic light\t\ncar",
           "0  person\n1  traffic light\n2  car\n",
           "2: car\n0: person\n1: traffic light\n",
           "0,person\n1,traffic light\n2,car\n",
           "id;name\n0;person\n1;\"traffic light\"\n2;car\n\n",
           "0\tperson\n\n1\ttraffic light\n2\tcar\n",
           "0. person\n1. traffic light\n2. car\n",
           "person 0\ntraffic light 1\ncar 2\n",
           "name,id\nperson,0\ntraffic light,1\ncar,2\n",
           "[person, traffic light, car]",
           "{\"0\": \"person\", \"1\": \"traffic light\", \"2\": \"car\"}",
           "{0: 'person', 1: 'traffic light', 2: 'car'}",
           R"({"architectures": ["X"], "id2label": {"0": "person", "1": "traffic light", "2": "car"}, "label2id": {}})",
           "{\"person\": 0, \"traffic light\": 1, \"car\": 2}",
           "path: ../datasets/coco\ntrain: images\nnames:\n  0: person\n  1: traffic light\n  2: car\n",
           "nc: 3\nnames: ['person', 'traffic light', 'car']\n",
           "names:\n- person\n- traffic light\n- car\n",
           "\"person\",\n\"traffic light\",\n\"car\"\n",
           "person\ntraffic\u00a0light\ncar\u00a0\n",
           "- person\n- traffic light\n- car\n",
           "person\r\r\ntraffic light\r\r\ncar\r\r\n",
           "COCO\nversion two\n# checked\n0 person\n1 traffic light\n2 car\n",
           "'person'\n'traffic light'\n'car'\n",
           "index,mid,display_name\n0,/m/09x0r,person\n1,/m/0ytgt,\"traffic light\"\n2,/m/01h8n0,car\n",
           "Class ID;Name;Colour\r\n2;car;red\r\n0;person;\r\n1;traffic light;green\r\n",
           R"(# COCO
item {
  name: 'person'
  id: 0
}
item {
  name: '/m/1'
  id: 1
  display_name: "traffic light"
  keypoints { id: 7 label: 'lamp' }
}
item: {id: 2, name: 'car'}
)",
           R"({"0": ["n1", "person"], "1": ["n2", "traffic light"], "2": ["n3", "car"]})",
       }) {
    const auto labels = parse_labels(file, "labels.txt");
    ASSERT_TRUE(labels) << file << labels.error().message;
    EXPECT_EQ(*labels, expected) << file;
  }
  std::string wide("\xff\xfe", 2);
  for (const char c : std::string("person\r\ntraffic light\r\ncar\r\n")) wide += {c, '\0'};
  EXPECT_EQ(*parse_labels(wide, "labels.txt"), expected) << "as PowerShell writes them";
}

TEST(Labels, OfATableStandBelowItsTitle) {
  EXPECT_EQ(*parse_labels("Name\nperson\ncar\n", "labels.csv"), (Names{"person", "car"}));
  EXPECT_EQ(*parse_labels("Name\nperson\ncar\n", "labels.txt"), (Names{"Name", "person", "car"})) << "may be a class";
  EXPECT_EQ(*parse_labels("LabelName,DisplayName\n/m/1,\"crab, blue\"\n/m/2,a \"\"b\"\"\n", "o.csv"),
            (Names{"crab, blue", "a \"\"b\"\""}));
  EXPECT_NE(refusal_of("id,name\n1,person\n2,car\n").find("no label has the number 0"), std::string::npos);
  EXPECT_NE(refusal_of("item { id: 1 name: 'person' }").find("no label has the number 0"), std::string::npos);
  EXPECT_EQ(*parse_labels("item {\n", "labels.txt"), Names{"item {"});
}

TEST(Labels, OfATableAreFoundHoweverItWasSaved) {
  for (const std::string_view file : {
           "sep=,\nindex,name\n0,car\n1,person\n",
           "sep=:\r\nindex:name\r\n0:car\r\n1:person\r\n",
           "Classes of the yard,\n,\nindex,name\n0,car\n1,person\n,\n",
           "Labels\nmade in 2024, by export\n\nindex;name\n0,0;car\n1,00;person\n",
           "index,name\nNr.,Bezeichnung\n0.0,car\n1.0,person\n",
           "index,name,note\n1,person,\"two\nlines\"\n# checked\nindex,name,note\n0,car,\n",
           ",label,class,\n,0,car,\n,1,person,\n",
           "| id | name |\n|---|---|\n| 0 | car |\n| 1 | person |\n",
           "id,name\nn01,car\nn02,person\n",
           "Classes\nNr;Klasse\n1;person\n0;car\n",
           ",name\n1,person\n0,car\n",
           "\"0\",\"car\"\n\"1\",\"person\"\n",
           "0.0,car\n1.0,person\n",
           "car,\nperson,\n",
           "0,0;car\n1,0;person\n",
           "car\r\r\nperson\r\r\n",
       })
    for (const std::string_view name : {"labels.csv", "labels.txt"}) {
      const auto labels = parse_labels(file, name);
      ASSERT_TRUE(labels) << file << labels.error().message;
      EXPECT_EQ(*labels, (Names{"car", "person"})) << name << ": " << file;
    }
  EXPECT_EQ(*parse_labels("0,label\n1,name\n", "labels.csv"), (Names{"label", "name"}));
  EXPECT_EQ(*parse_labels("name\ncar\nlabel\n", "labels.csv"), (Names{"car", "label"}));
}

TEST(Labels, WhatIsAmbiguousIsRefusedWithItsLine) {
  struct Row {
    std::string_view name, file, message;
  };
  for (const Row& row :
       std::vector<Row>{{"l.csv", "id,name\n0,car\n1,person\nTotal,2\n", "l.csv:4: expected the number of a class in column 1"},
                        {"l.csv", "id,name\n0,car\n1.5,person\n", "l.csv:3: expected the number of a class"},
                        {"l.csv", "id,name\n0,car\n0,person\n", "l.csv:3: two labels have the number 0"},
                        {"l.csv", "id,name\n0,car, red\n", "l.csv:2: this row has more cells"},
                        {"l.csv", "id,name\n0,\"car\n1,person\n", "l.csv:2: a quote begins"},
                        {"l.csv", "Nr,Klasse,Farbe\n0,car,red\n1,person,blue\n", "l.csv:1: it is not clear which column"},
                        {"l.csv", "car\nlabel\nperson\n", "l.csv:2: 'label' may be the header or a class"},
                        {"l.txt", "0: car\n1: person\nbus\n", "l.txt:3: expected a number and a name"},
                        {"l.txt", "0 car\n1 traffic\nlight\n2 bus\n", "l.txt:3: expected a number and a name"},
                        {"l.csv", "Code,Meaning\nn01,car\nn02,person\n", "l.csv:1: it is not clear which column"},
                        {"l.csv", "Nr, Klasse, Farbe\n0, car, red\n1, person, blue\n", "l.csv:1: it is not clear which column"},
                        {"l.txt", "0 car\n1 person\n1 bus\n", "l.txt:3: two labels have the number 1"},
                        {"l.txt", "car\nperson\n```\n", "l.txt:3: found a Markdown code fence"},
                        {"l.csv", "index,weight\n0,7\n1,9\n", "l.csv:1: it is not clear which column"},
                        {"l.txt", "# classes\ncar\nperson\n", "l.txt:1: each line is a class"},
                        {"l.txt", "car, person, bus\n", "l.txt:1: all names are on one line"}})
    EXPECT_TRUE(refusal_of(row.file, row.name).starts_with(row.message)) << row.file << refusal_of(row.file, row.name);
}

TEST(Labels, ListsAreReadAlikeInTextAndCsvFiles) {
  for (const auto& [file, names] : std::vector<std::pair<std::string_view, Names>>{
           {"\nperson\ncar\n", {"", "person", "car"}},
           {" \nperson\n\ncar\nbus\n", {"", "person", "", "car", "bus"}},
           {"0 stars\n1 star\n2 stars\nunrated\n", {"0 stars", "1 star", "2 stars", "unrated"}},
           {"0 mph\n1 mph\n5 mph\nstop\n", {"0 mph", "1 mph", "5 mph", "stop"}},
           {"0 euro\n1 euro\n1 cent\n", {"0 euro", "1 euro", "1 cent"}},
           {"tench, Tinca tinca\ngoldfish, Carassius\n", {"tench, Tinca tinca", "goldfish, Carassius"}},
           {"\ntench,Tinca tinca\nshark\n", {"", "tench,Tinca tinca", "shark"}},
           {"0,person\n1,car, small\n2,dog\n", {"person", "car, small", "dog"}},
           {"1: car\n0: person\n", {"person", "car"}},
           {"photo\ndate\nname\nsignature\n", {"photo", "date", "name", "signature"}}})
    for (const std::string_view name : {"labels.txt", "labels.csv"}) {
      const auto labels = parse_labels(file, name);
      ASSERT_TRUE(labels) << file << labels.error().message;
      EXPECT_EQ(*labels, names) << name << ": " << file;
    }
  EXPECT_EQ(*parse_labels("name,colour\n,black\ncar,red\n", "labels.csv"), (Names{"", "car"}));
}

TEST(Labels, MayBeEscapedAsPythonDoes) {
  EXPECT_EQ(*parse_labels(R"(["car \ud83d\ude97", "\\ud83d\\ude97"])", "l.json"), (Names{"car \U0001F697", "\\ud83d\\ude97"}));
  EXPECT_EQ(*parse_labels(R"({"7": 0, "car": 1})", "l.json"), (Names{"7", "car"}));
}

TEST(Labels, AreReadUpToTheLimitInEveryFormat) {
  std::string config = R"({"id2label": {)", table = "id,name\n";
  for (std::size_t i = 0; i < limits::kLabelsMax; ++i) {
    const std::string number = std::to_string(i);
    config += (i == 0 ? "\"" : ", \"") + number + "\": \"class " + number + '"';
    table += number + ",class " + number + '\n';
  }
  for (const std::string& file : {config + "}}", table}) {
    const auto labels = parse_labels(file, "labels");
    ASSERT_TRUE(labels) << labels.error().message;
    EXPECT_EQ(labels->size(), limits::kLabelsMax);
    EXPECT_EQ(labels->back(), "class 99999");
  }
  EXPECT_NE(refusal_of(table + "100000,more\n").find(":100002: more than 100000 labels"), std::string::npos);
}

TEST(Labels, MayHaveNumbersOfTheirOwn) {
  for (const Names& names : std::vector<Names>{{"0", "1", "2"},
                                               {"boeing 747", "airbus 320"},
                                               {"2 doors", "4 doors"},
                                               {"3.5 inch", "5.25 inch"},
                                               {"tench, Tinca tinca", "goldfish, Carassius auratus"},
                                               {"n01440764 tench", "n01443537 goldfish"},
                                               {"level 0", "level 1"},
                                               {"1 euro", "2 euro", "1 cent"},
                                               {"#", ",", "-"},
                                               {"background", "", "cat"}}) {
    std::string file;
    for (const std::string& name : names) file += name + "\n";
    EXPECT_EQ(*parse_labels(file, "labels.txt"), names) << file;
  }
}

TEST(Labels, AClassThatIsLeftOutGoesByItsNumber) {
  EXPECT_EQ(*parse_labels("0 person\n1 car\n3 bus\n", "labels.txt"), (Names{"person", "car", "2", "bus"}));
  EXPECT_EQ(*parse_labels("names: {0: person, 2: car}\n", "data.yaml"), (Names{"person", "1", "car"}));
  EXPECT_NE(refusal_of("0 person\n1 car\n99999999999 bus\n").find("99999999999 is above 99999"), std::string::npos);
}

TEST(Labels, AmbiguousNumbersAreRefused) {
  EXPECT_NE(refusal_of("1 person\n2 car\n").find("no label has the number 0"), std::string::npos);
  EXPECT_NE(refusal_of("{\"0\": \"a\", \"00\": \"b\"}").find("two labels have the number 0"), std::string::npos);
  EXPECT_NE(refusal_of("{\"0\": \"a\", \"x\": \"b\"}").find("number of a class"), std::string::npos);
  EXPECT_FALSE(refusal_of("nc: 3\n", "data.yaml").empty());
}

TEST(Labels, HaveLimits) {
  for (const char* empty : {"", " \n\n", "[]", "id,name\n", "id,name\n0,\n1,\n"})
    EXPECT_NE(refusal_of(empty).find("found none"), std::string::npos) << empty;
  EXPECT_NE(refusal_of("a\n\xff\n").find("labels.txt:2: a label is not UTF-8"), std::string::npos);
  EXPECT_FALSE(parse_labels(std::string(limits::kLabelBytesMax + 1, 'x'), "l"));
  EXPECT_FALSE(parse_labels(std::string(limits::kLabelsMax, '\n') + "x", "l"));
}

}  // namespace
}  // namespace tideline
